//! Work on a long history, two pieces at a time. Each piece builds tables of its own, so more at a time would take too much memory.

use std::sync::atomic::{AtomicUsize, Ordering};

use histories::history::History;

/// A history with fewer operations is judged in a fraction of a second.
const LONG: usize = 50_000;
/// As much as the main thread usually has.
const STACK_BYTES: usize = 8 << 20;

/// The results of `work` on `pieces`, in their order.
pub(crate) fn map<T: Sync, R: Send>(
    history: &History,
    pieces: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    if history.ops.len() < LONG || !std::thread::available_parallelism().is_ok_and(|cpus| cpus.get() > 1) {
        return pieces.iter().map(work).collect();
    }
    on_two_threads(pieces, work)
}

fn on_two_threads<T: Sync, R: Send>(pieces: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let take = || {
        let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        places.map_while(|place| Some((place, work(pieces.get(place)?)))).collect::<Vec<_>>()
    };
    let mut done = std::thread::scope(|scope| {
        let other = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, take);
        let mut done = take();
        // Without the other thread, this one has done all.
        if let Ok(other) = other {
            done.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        done
    });
    done.sort_by_key(|(place, _)| *place);
    done.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn two_pieces_are_worked_on_at_once_and_keep_their_order() {
        let both = std::sync::Barrier::new(2);
        let doubled = super::on_two_threads(&[1, 2, 3, 4], |piece| {
            both.wait();
            2 * piece
        });
        assert_eq!(doubled, [2, 4, 6, 8]);
    }
}
