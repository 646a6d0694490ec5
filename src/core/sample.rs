//! Test sample sizes. Tests use a fixed sample by default, and the full size when compiled with `MAINT_TEST_FULL=1`.

use proptest::test_runner::{Config, RngSeed};

/// Whether the tests run at full size.
pub(crate) const IS_FULL: bool = option_env!("MAINT_TEST_FULL").is_some();

/// The settings of a property test with this many cases at full size. `PROPTEST_RNG_SEED` replaces the fixed seed.
pub(crate) fn properties(cases: u32) -> Config {
    let default = Config::default();
    let rng_seed = if default.rng_seed == RngSeed::Random { RngSeed::Fixed(1) } else { default.rng_seed };
    Config { cases: if IS_FULL { cases } else { cases / 5 }, rng_seed, failure_persistence: None, ..default }
}
