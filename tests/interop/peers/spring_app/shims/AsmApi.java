package org.springframework.cglib.core;

/** Replaces a class of Debian's spring-core, which requests an ASM version that the jar lacks. */
final class AsmApi {
    static int value() {
        return org.springframework.asm.Opcodes.ASM6;
    }
}
