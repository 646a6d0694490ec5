# The compiler's flags for the static binary. Cargo needs --target with them, so that they do not apply to build scripts and
# macros, which cannot be static. The second flag keeps the home directory out of the binary.
# shellcheck shell=bash
export CARGO_ENCODED_RUSTFLAGS=-Ctarget-feature=+crt-static$'\x1f'--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo
