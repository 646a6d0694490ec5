//! Stores equal values once. A large cluster repeats the same states, node names, labels and containers in tens of
//! thousands of objects.

use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Weak};

/// The pool is not purged below this number of entries.
const MIN_PURGE_SIZE: usize = 1_000;

/// A pointer to a value that equal values share. It compares, sorts and prints like the value.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Shared<T>(Arc<T>);

/// A string that many objects repeat.
pub type SharedString = Shared<String>;

/// The values of one thread by their hash. It keeps no value alive, and a collision only prevents sharing.
#[derive(Default)]
struct Pool {
    values: BTreeMap<u64, Weak<dyn Any + Send + Sync>>,
    /// The number of entries that were in use at the last purge.
    in_use: usize,
}

thread_local! {
    static POOL: RefCell<Pool> = RefCell::default();
}

impl Pool {
    fn share<T: Hash + Eq + Send + Sync + 'static>(&mut self, value: T) -> Arc<T> {
        let mut hasher = DefaultHasher::new();
        (TypeId::of::<T>(), &value).hash(&mut hasher);
        let hash = hasher.finish();
        let known = self.values.get(&hash).and_then(Weak::upgrade).and_then(|any| any.downcast::<T>().ok());
        if let Some(known) = known.filter(|known| **known == value) {
            return known;
        }
        if self.values.len() >= MIN_PURGE_SIZE.max(2 * self.in_use) {
            self.values.retain(|_, value| value.strong_count() > 0);
            self.in_use = self.values.len();
        }
        let new = Arc::new(value);
        let weak: Weak<T> = Arc::downgrade(&new);
        self.values.insert(hash, weak);
        new
    }
}

impl<T: Hash + Eq + Send + Sync + 'static> From<T> for Shared<T> {
    fn from(value: T) -> Self {
        Self(POOL.with_borrow_mut(|pool| pool.share(value)))
    }
}

impl From<&str> for SharedString {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<&SharedString> for String {
    fn from(text: &SharedString) -> Self {
        text.as_str().to_owned()
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// Changes a private copy.
impl<T: Clone> DerefMut for Shared<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(&mut self.0)
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for SharedString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self)
    }
}

macro_rules! compare_with {
    ($($other:ty),*) => {$(
        impl PartialEq<$other> for SharedString {
            fn eq(&self, other: &$other) -> bool {
                self[..] == other[..]
            }
        }

        impl PartialEq<SharedString> for $other {
            fn eq(&self, other: &SharedString) -> bool {
                self[..] == other[..]
            }
        }
    )*};
}
compare_with!(str, &str, String);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_share_memory_until_one_changes() {
        let (first, mut other) = (SharedString::from("healthy"), SharedString::from("healthy"));
        assert!(Arc::ptr_eq(&first.0, &other.0));
        other.push('!');
        assert_eq!([first.as_str(), other.as_str()], ["healthy", "healthy!"]);
        assert_eq!(SharedString::from("healthy"), "healthy");
    }

    #[test]
    fn the_pool_forgets_only_unused_values() {
        let mut pool = Pool::default();
        let used = pool.share("used");
        for number in 0..3 * MIN_PURGE_SIZE {
            assert_eq!(*pool.share(number), number);
            assert!(pool.values.len() <= MIN_PURGE_SIZE);
        }
        assert!(Arc::ptr_eq(&used, &pool.share("used")));
    }
}
