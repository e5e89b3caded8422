import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

// There are no imports: the crate needs neither a clock nor randomness from its host.
const { instance } = await WebAssembly.instantiate(readFileSync(process.argv[2]));
// Three heart-beat intervals and the grace period.
assert.equal(instance.exports.time_to_notice_silence(performance.now()), 3500);
console.log('a session runs in WebAssembly');
