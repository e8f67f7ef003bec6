"""The command `harness` on macOS and Windows. `bin/` has its Linux binary for each processor."""
