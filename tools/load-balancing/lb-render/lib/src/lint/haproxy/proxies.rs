//! The proxies of a haproxy.cfg, and the routes between them.

use std::collections::{BTreeSet, HashMap};
use std::ops::Deref;

use conf::haproxy::Config;

use super::proxy::Proxy;

/// Proxies in the order of their file.
pub(in crate::lint) struct Proxies<'a> {
    all: Vec<Proxy<'a>>,
    positions_by_name: HashMap<&'a str, Vec<usize>>,
    /// The positions of the proxies that listen, by each name to which they route.
    positions_by_route: HashMap<&'a str, BTreeSet<usize>>,
}

impl<'a> Proxies<'a> {
    pub(in crate::lint) fn from_config(config: &'a Config) -> Self {
        Self::new(Proxy::all_in_config(config))
    }

    fn new(all: Vec<Proxy<'a>>) -> Self {
        let mut positions_by_name: HashMap<_, Vec<_>> = HashMap::new();
        let mut positions_by_route: HashMap<_, BTreeSet<_>> = HashMap::new();
        for (position, proxy) in all.iter().enumerate() {
            positions_by_name.entry(proxy.section.name()).or_default().push(position);
            if proxy.binds().next().is_some() {
                for route in proxy.routes() {
                    positions_by_route.entry(route.word(1)).or_default().insert(position);
                }
            }
        }

        Self { all, positions_by_name, positions_by_route }
    }

    pub(super) fn without_disabled(mut self) -> Self {
        self.all.retain(|proxy| !proxy.is_disabled());
        Self::new(self.all)
    }

    fn positions_of(&self, name: &str) -> &[usize] {
        self.positions_by_name.get(name).map_or_default(Vec::as_slice)
    }

    pub(super) fn named(&self, name: &str) -> impl Iterator<Item = &Proxy<'a>> {
        self.positions_of(name).iter().map(|position| &self.all[*position])
    }

    /// Returns the proxies whose ports lead to the servers of `proxy`. A `listen` section is its own frontend.
    pub(in crate::lint) fn frontends_of(&self, proxy: &Proxy) -> impl Iterator<Item = &Proxy<'a>> {
        let name = proxy.section.name();
        let mut positions = BTreeSet::<usize>::new();
        if proxy.is_backend_named(name) {
            positions.extend(self.positions_by_route.get(name).into_iter().flatten());
        }
        if proxy.binds().next().is_some() {
            let is_own = |position: &&usize| std::ptr::eq(self.all[**position].section, proxy.section);
            positions.extend(self.positions_of(name).iter().find(is_own));
        }

        positions.into_iter().map(|position| &self.all[position])
    }
}

impl<'a> Deref for Proxies<'a> {
    type Target = [Proxy<'a>];

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}
