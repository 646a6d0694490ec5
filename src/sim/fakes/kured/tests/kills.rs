//! Kills the process at each of its effects and checks how its successor recovers.

use super::flags::measured;
use super::world::World;

fn simulate(die_at: Option<(u64, usize)>) -> World {
    let mut world = World::new(7, &["a"], &measured());
    world.pod("a", "web-1");
    world.pod("a", "kured-x");
    world.open.insert("a".to_owned());
    world.die_at = die_at;
    world.run(900);
    world
}

#[test]
fn a_kill_at_any_effect_ends_with_one_reboot_and_a_free_lock() {
    let baseline = simulate(None);
    let count = |life: u64| baseline.effects.iter().filter(|entry| entry.life == life).count();
    let mut points = 0;
    for life in [1, 2] {
        // Two ticks of the endless loop after the reboot are enough.
        for index in 0..count(life).min(60) {
            let world = simulate(Some((life, index)));
            let effect = baseline.effects.iter().filter(|entry| entry.life == life).nth(index).expect("an effect");
            let row = format!("life {life}, effect {index}: {}", effect.what);
            assert_eq!((world.rebooted().as_str(), world.lock()), ("a", None), "{row}");
            // If the process is killed between taking the lock and rebooting, the next startup uncordons and releases.
            assert!(!world.is_cordoned("a"), "{row}");
            assert!(!world.is_in_progress("a"), "{row}");
            points += 1;
        }
    }
    assert!(points > 60, "{points}");
    println!("figure kured.deaths {points} points");
}
