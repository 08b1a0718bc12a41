//! A worker pool that runs tasks in parallel and returns their results in submission order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// A queue of numbered tasks, and their results.
pub(crate) struct WorkerPool<T, R> {
    state: Mutex<State<T, R>>,
    state_changed: Condvar,
}

struct State<T, R> {
    queue: VecDeque<(u64, T)>,
    results: BTreeMap<u64, R>,
    submitted_count: u64,
    collected_count: u64,
    is_shut_down: bool,
}

impl<T, R> WorkerPool<T, R> {
    pub(crate) fn new() -> Self {
        let state = State {
            queue: VecDeque::new(),
            results: BTreeMap::new(),
            submitted_count: 0,
            collected_count: 0,
            is_shut_down: false,
        };
        Self { state: Mutex::new(state), state_changed: Condvar::new() }
    }

    pub(crate) fn submit(&self, task: T) {
        let mut state = self.state();
        let task_number = state.submitted_count;
        state.submitted_count += 1;
        state.queue.push_back((task_number, task));
        self.state_changed.notify_all();
    }

    /// Returns the number of submitted tasks whose results have not been collected.
    pub(crate) fn in_flight(&self) -> u64 {
        let state = self.state();
        state.submitted_count - state.collected_count
    }

    /// Returns the next result in submission order, if it is ready.
    pub(crate) fn try_collect(&self) -> Option<R> {
        let mut state = self.state();
        let task_number = state.collected_count;
        let result = state.results.remove(&task_number)?;
        state.collected_count += 1;
        Some(result)
    }

    /// Runs one queued task on the calling thread. If none is queued, waits until the next result is ready.
    pub(crate) fn run_one_or_wait(&self, work: &impl Fn(T) -> R) {
        let mut state = self.state();
        if let Some((number, task)) = state.queue.pop_front() {
            drop(state);
            self.store_result(number, work(task));
        } else {
            let should_wait = |state: &mut State<T, R>| {
                state.collected_count < state.submitted_count
                    && !state.results.contains_key(&state.collected_count)
                    && state.queue.is_empty()
            };
            drop(self.state_changed.wait_while(state, should_wait));
        }
    }

    /// Runs tasks on the calling thread until the pool shuts down.
    pub(crate) fn run_worker(&self, work: &impl Fn(T) -> R) {
        loop {
            let state = self.state();
            let should_wait = |state: &mut State<T, R>| state.queue.is_empty() && !state.is_shut_down;
            let mut state =
                self.state_changed.wait_while(state, should_wait).unwrap_or_else(PoisonError::into_inner);
            let Some((number, task)) = state.queue.pop_front() else { return };
            drop(state);
            self.store_result(number, work(task));
        }
    }

    fn store_result(&self, number: u64, result: R) {
        self.state().results.insert(number, result);
        self.state_changed.notify_all();
    }

    /// Discards the queued tasks, and ends the workers.
    pub(crate) fn shut_down(&self) {
        let mut state = self.state();
        state.is_shut_down = true;
        state.queue.clear();
        self.state_changed.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State<T, R>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::mem::DropGuard;
    use std::thread;

    #[test]
    fn returns_results_in_submission_order() {
        let pool = WorkerPool::new();
        // Odd tasks take longer.
        let work = |number: u64| {
            for _ in 0..number % 2 * 1000 {
                thread::yield_now();
            }
            number * 2
        };

        let results = thread::scope(|scope| {
            let _guard = DropGuard::new(&pool, WorkerPool::shut_down);
            for _ in 0..3 {
                drop(scope.spawn(|| pool.run_worker(&work)));
            }
            for number in 0..100 {
                pool.submit(number);
            }

            let mut results = Vec::new();
            while pool.in_flight() > 0 {
                match pool.try_collect() {
                    Some(result) => results.push(result),
                    None => pool.run_one_or_wait(&work),
                }
            }
            results
        });
        assert_eq!(results, (0..100).map(|number| number * 2).collect::<Vec<_>>());
    }
}
