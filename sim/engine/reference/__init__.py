"""The reference model: a slow, readable agent model against which the kernels are tested."""
