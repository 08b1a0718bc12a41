//! Guards that decide whether etcd can do without a member.

use etcd::{Member, Quorum};
use platform::{Host, Platform};

use crate::Refusal;
use crate::identify::is_host;
use crate::survey::EtcdState;

/// Finds the host's etcd member: by `peer_url` if given, otherwise by a peer URL that points to the host.
pub fn find_member<'a>(
    etcd: &'a EtcdState,
    platform: &Platform,
    host: &Host,
    peer_url: Option<&str>,
) -> Result<Option<&'a Member>, Refusal> {
    if let Some(url) = peer_url {
        let member = etcd.members.find_by_peer_url(url);
        return member
            .map(Some)
            .ok_or_else(|| Refusal::guard(format!("no member of etcd has the peer URL {url}")));
    }

    let is_on_host = |member: &&Member| member.peer_hosts().any(|peer| is_host(platform, host, peer));
    let is_named = |member: &&Member| member.name.as_ref().is_some_and(|name| is_host(platform, host, name));
    let candidates: Vec<_> = etcd.members.list.iter().filter(is_on_host).collect();
    let hint = Some("name the right one with --peer-url; etcd-check lists them");

    match candidates.as_slice() {
        [] => match etcd.members.list.iter().find(is_named) {
            // A matching name is not enough: the member may be the successor, on another machine.
            Some(same_name) => Err(Refusal {
                hint,
                ..Refusal::guard(format!(
                    "etcd has a member named {}, but at {}, which is not an address of the host",
                    host.name,
                    same_name.peer_urls.join(", ")
                ))
            }),
            None => Ok(None),
        },
        [only] => Ok(Some(only)),
        several => {
            let urls: Vec<_> = several.iter().flat_map(|member| member.peer_urls.clone()).collect();
            Err(Refusal {
                hint,
                ..Refusal::guard(format!("several members of etcd are at the host: {}", urls.join(", ")))
            })
        }
    }
}

fn quorum_refusal(reason: String) -> Refusal {
    let hint = Some("bring a member back first; etcd-check shows what is wrong with each");
    Refusal { code: "quorum", reason, hint }
}

/// Checks that a majority of etcd's voters is alive.
pub fn check_majority(etcd: &EtcdState) -> Result<Quorum, Refusal> {
    let voters: Vec<u64> = etcd.members.voters().map(|member| member.id).collect();
    let alive_count = voters.iter().filter(|id| etcd.alive_ids.contains(id)).count();
    let current_quorum = Quorum { voters: voters.len(), alive: alive_count };
    if current_quorum.is_met() {
        return Ok(current_quorum);
    }
    let voters = current_quorum.voters;
    Err(quorum_refusal(format!(
        "{alive_count} of {voters} voters of etcd follow a leader: nothing can be changed"
    )))
}

/// Checks that etcd keeps its quorum without member `id`.
pub fn check_quorum_without(etcd: &EtcdState, id: u64) -> Result<Quorum, Refusal> {
    let current_quorum = check_majority(etcd)?;
    let is_voter = etcd.members.voters().any(|member| member.id == id);
    let quorum_after_removal =
        if is_voter { current_quorum.after_removal_of(etcd.alive_ids.contains(&id)) } else { current_quorum };
    if quorum_after_removal.is_met() {
        return Ok(quorum_after_removal);
    }
    let alive = quorum_after_removal.alive;
    let voters = quorum_after_removal.voters;
    Err(quorum_refusal(format!("without it {alive} of {voters} voters of etcd would be alive")))
}

/// Checks that every member is alive, apart from `excused_id`.
pub fn check_all_alive(etcd: &EtcdState, excused_id: Option<u64>) -> Result<(), Refusal> {
    check_majority(etcd)?;
    let is_missing = |member: &&Member| !etcd.alive_ids.contains(&member.id) && Some(member.id) != excused_id;
    let label = |member: &Member| member.name.clone().unwrap_or_else(|| member.peer_urls.join(","));
    let missing: Vec<_> = etcd.members.voters().filter(is_missing).map(label).collect();
    match missing.as_slice() {
        [] => Ok(()),
        [name] => Err(quorum_refusal(format!("etcd's member {name} is down"))),
        names => Err(quorum_refusal(format!("etcd's members {} are down", names.join(", ")))),
    }
}

/// Returns whether etcd keeps its quorum while member `id` is down, and still counts as a member.
pub fn survives_loss_of(etcd: &EtcdState, id: u64) -> bool {
    let others_alive =
        etcd.members.voters().filter(|member| member.id != id && etcd.alive_ids.contains(&member.id));
    Quorum { voters: etcd.members.voters().count(), alive: others_alive.count() }.is_met()
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::Members;

    const PLATFORM: &str =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/examples/platform.yaml"));

    fn example_platform() -> Platform {
        platform::parse(PLATFORM).unwrap()
    }

    fn host(name: &str) -> Host {
        example_platform().host(name).unwrap().clone()
    }

    /// Builds `count` members at the addresses of cp1, cp2 and so on, of which those in `alive` are up.
    fn etcd_state(count: u64, alive: &[u64]) -> EtcdState {
        let list = (1..=count).map(|id| Member {
            id,
            name: Some(format!("cp{id}")),
            peer_urls: vec![format!("https://10.77.0.2{id}:2380")],
            client_urls: vec![],
            is_learner: false,
        });
        EtcdState {
            members: Members { cluster_id: 7, list: list.collect() },
            alive_ids: alive.to_vec(),
            leader_id: alive.first().copied(),
            leaderless_count: 0,
            urls: vec![],
        }
    }

    #[test]
    fn finds_a_member_by_peer_url_and_never_by_name_alone() {
        let cluster = etcd_state(3, &[1, 2, 3]);
        assert_eq!(find_member(&cluster, &example_platform(), &host("cp2"), None).unwrap().unwrap().id, 2);
        assert_eq!(find_member(&cluster, &example_platform(), &host("w1"), None), Ok(None));

        let mut moved_member_state = cluster.clone();
        moved_member_state.members.list[1].peer_urls = vec!["https://10.77.0.29:2380".into()];
        assert_eq!(
            find_member(&moved_member_state, &example_platform(), &host("cp2"), None).unwrap_err().code,
            "guard"
        );

        let by_url = find_member(
            &moved_member_state,
            &example_platform(),
            &host("cp2"),
            Some("https://10.77.0.29:2380"),
        );
        assert_eq!(by_url.unwrap().unwrap().id, 2);
        assert!(
            find_member(
                &moved_member_state,
                &example_platform(),
                &host("cp2"),
                Some("https://10.77.0.28:2380")
            )
            .is_err()
        );

        let mut ambiguous_state = cluster.clone();
        ambiguous_state.members.list[2].peer_urls = vec!["https://10.77.0.22:3380".into()];
        assert!(
            find_member(&ambiguous_state, &example_platform(), &host("cp2"), None)
                .unwrap_err()
                .reason
                .contains("several")
        );
    }

    #[test]
    fn finds_a_member_by_the_fully_qualified_host_name() {
        let mut cluster = etcd_state(3, &[1, 2, 3]);
        cluster.members.list[1].name = Some("cp2.dc.test".into());
        cluster.members.list[1].peer_urls = vec!["https://cp2.dc.test:2380".into()];
        assert_eq!(find_member(&cluster, &example_platform(), &host("cp2"), None).unwrap().unwrap().id, 2);
        cluster.members.list[1].peer_urls = vec!["https://10.77.0.29:2380".into()];
        assert_eq!(find_member(&cluster, &example_platform(), &host("cp2"), None).unwrap_err().code, "guard");
    }

    #[test]
    fn finds_an_unstarted_member_without_a_name() {
        let mut unstarted_member_state = etcd_state(3, &[1, 3]);
        unstarted_member_state.members.list[1].name = None;
        assert_eq!(
            find_member(&unstarted_member_state, &example_platform(), &host("cp2"), None)
                .unwrap()
                .unwrap()
                .id,
            2
        );
    }

    #[test]
    fn allows_removal_only_if_a_majority_remains() {
        for (count, alive, removed, is_allowed) in [
            (3, &[1, 2, 3][..], 2, true),
            (3, &[1, 3], 2, true),
            (3, &[1, 2], 2, false),
            (3, &[1], 2, false),
            (5, &[1, 2, 3], 4, true),
            (5, &[1, 2, 3], 1, false),
            (2, &[1, 2], 2, true),
            (2, &[1], 2, false),
            (1, &[1], 1, false),
        ] {
            let result = check_quorum_without(&etcd_state(count, alive), removed);
            assert_eq!(result.is_ok(), is_allowed, "{count} {alive:?} {removed}: {result:?}");
            assert!(result.is_ok() || result.unwrap_err().code == "quorum");
        }

        let mut state_with_learner = etcd_state(3, &[1, 2]);
        state_with_learner.members.list[2].is_learner = true;
        assert!(check_quorum_without(&state_with_learner, 3).is_ok());
    }

    #[test]
    fn two_members_survive_a_removal_but_not_an_outage() {
        assert!(check_quorum_without(&etcd_state(2, &[1, 2]), 2).is_ok());
        assert!(!survives_loss_of(&etcd_state(2, &[1, 2]), 2));
        assert!(survives_loss_of(&etcd_state(3, &[1, 2, 3]), 2));
        assert!(
            survives_loss_of(&etcd_state(3, &[1, 3]), 2) && !survives_loss_of(&etcd_state(3, &[1, 3]), 1)
        );
    }

    #[test]
    fn only_the_excused_member_may_be_down() {
        let degraded = etcd_state(5, &[1, 2, 3, 5]);
        assert_eq!(check_all_alive(&degraded, Some(4)), Ok(()));
        assert_eq!(check_all_alive(&degraded, Some(1)).unwrap_err().reason, "etcd's member cp4 is down");
    }
}
