//! The interface between jobs and the tools that measure them.

/// Measures jobs: criterion times them, and callgrind counts their instructions.
pub(crate) trait Runner {
    /// Registers a job. `set_up` is not measured, and returns a closure that handles `frames`
    /// frames per call.
    fn job<F: FnMut()>(&mut self, name: &str, frames: usize, set_up: impl Fn() -> F);
}
