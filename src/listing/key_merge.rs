//! Merges two streams that are sorted by key, in constant memory.
//!
//! Every comparison of two ends uses it. A stream is asked for an item only after its previous item was handed out. If a
//! stream repeats a key, only the first of these items has a partner.

use std::cmp::Ordering;

use crate::model::Key;

/// A stream of items in the order of their keys.
pub(crate) trait KeyStream: Send {
    /// The data that the stream has for each key, such as the object's times.
    type Value: Send;
    type Error;

    /// The next key of the stream with its value; `None` at the end.
    fn next(&mut self) -> impl Future<Output = Next<Self::Value, Self::Error>> + Send;
}

/// The result of [`KeyStream::next`].
pub(crate) type Next<V, E> = Result<Option<(Key, V)>, E>;

/// The values that two merged streams have for one key: that of the first only, of the second only, or of both.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Pair<A, B> {
    First(A),
    Second(B),
    Both(A, B),
}

impl<A, B> Pair<A, B> {
    /// True if the second stream has the key.
    pub fn is_in_second_stream(&self) -> bool {
        !matches!(self, Pair::First(_))
    }
}

impl<T> Pair<T, T> {
    /// Returns the values of the first and of the second stream, with `None` for a stream that lacks the key.
    pub fn values_of_both_streams(&self) -> [Option<&T>; 2] {
        match self {
            Pair::First(first) => [Some(first), None],
            Pair::Second(second) => [None, Some(second)],
            Pair::Both(first, second) => [Some(first), Some(second)],
        }
    }

    /// The pair without the items for which `keeps` is false; `None` if nothing is left.
    pub fn filter(self, keeps: impl Fn(&T) -> bool) -> Option<Self> {
        match self {
            Pair::Both(first, second) if !keeps(&second) => Pair::First(first).filter(keeps),
            Pair::Both(first, second) if !keeps(&first) => Some(Pair::Second(second)),
            Pair::First(only) | Pair::Second(only) if !keeps(&only) => None,
            whole => Some(whole),
        }
    }
}

/// A stream adapter that skips the items up to and including a given key. Without a key it passes all items on.
pub(crate) struct KeysAfter<S> {
    stream: S,
    key: Option<Key>,
}

impl<S> KeysAfter<S> {
    pub fn after_key(key: Option<&Key>, stream: S) -> Self {
        let key = key.cloned();
        KeysAfter { stream, key }
    }
}

impl<S: KeyStream> KeyStream for KeysAfter<S> {
    type Value = S::Value;
    type Error = S::Error;

    async fn next(&mut self) -> Next<S::Value, S::Error> {
        while let Some(item) = self.stream.next().await? {
            if self.key.as_ref().is_none_or(|key| item.0 > *key) {
                self.key = None;
                return Ok(Some(item));
            }
        }
        Ok(None)
    }
}

/// Merges two sorted streams, and hands out each key with the values that the streams have for it.
pub(crate) struct KeyMerge<A: KeyStream, B: KeyStream> {
    first: PeekableKeyStream<A>,
    second: PeekableKeyStream<B>,
}

/// A stream of keys that can read one item ahead, and keeps that item until it is handed out.
struct PeekableKeyStream<S: KeyStream> {
    stream: S,
    item: Option<(Key, S::Value)>,
    is_over: bool,
}

impl<S: KeyStream> PeekableKeyStream<S> {
    fn new(stream: S) -> Self {
        PeekableKeyStream {
            stream,
            item: None,
            is_over: false,
        }
    }

    async fn read_ahead_if_empty(&mut self) -> Result<(), S::Error> {
        if self.item.is_none() && !self.is_over {
            self.item = self.stream.next().await?;
            self.is_over = self.item.is_none();
        }
        Ok(())
    }
}

impl<A: KeyStream, B: KeyStream<Error = A::Error>> KeyMerge<A, B> {
    pub fn new(first: A, second: B) -> Self {
        KeyMerge {
            first: PeekableKeyStream::new(first),
            second: PeekableKeyStream::new(second),
        }
    }

    /// The next key of either stream; `None` after the end of both.
    pub async fn next(&mut self) -> Next<Pair<A::Value, B::Value>, A::Error> {
        self.first.read_ahead_if_empty().await?;
        self.second.read_ahead_if_empty().await?;
        let order = match (&self.first.item, &self.second.item) {
            (Some((first, _)), Some((second, _))) => first.cmp(second),
            _ => Ordering::Equal,
        };
        let first = self.first.item.take_if(|_| order.is_le());
        let second = self.second.item.take_if(|_| order.is_ge());
        Ok(match (first, second) {
            (Some((key, first)), Some((_, second))) => Some((key, Pair::Both(first, second))),
            (Some((key, first)), None) => Some((key, Pair::First(first))),
            (None, Some((key, second))) => Some((key, Pair::Second(second))),
            (None, None) => None,
        })
    }

    pub fn streams(&self) -> (&A, &B) {
        (&self.first.stream, &self.second.stream)
    }

    pub fn streams_mut(&mut self) -> (&mut A, &mut B) {
        (&mut self.first.stream, &mut self.second.stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    impl KeyStream for std::vec::IntoIter<u128> {
        type Value = u128;
        type Error = ();

        async fn next(&mut self) -> Next<u128, ()> {
            Ok(Iterator::next(self).map(|id| (Key::of(ObjectId::from_u128(id)), id)))
        }
    }

    #[tokio::test]
    async fn every_item_comes_once_and_in_order() {
        let mut merge = KeyMerge::new(vec![1, 3, 3].into_iter(), vec![2, 3, 4, 5].into_iter());
        let mut pairs = Vec::new();
        while let Some((_, pair)) = merge.next().await.unwrap() {
            pairs.push(pair);
        }
        let first = Pair::First;
        let second = Pair::Second;
        let both = Pair::Both(3, 3);
        assert_eq!(
            pairs,
            [first(1), second(2), both, first(3), second(4), second(5)]
        );
    }
}
