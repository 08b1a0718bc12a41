//! Asks a host over ssh for its name, addresses and operating system.

use std::collections::HashMap;
use std::net::IpAddr;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error, Result};
use cluster_records::SshError;
use process::RunOptions;
use values::cidr::Cidr;

use crate::init::InitArgs;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(30);
/// The prefixes of the interfaces that a running cluster adds.
const CLUSTER_INTERFACES: [&str; 7] = ["cali", "cilium", "cni", "flannel", "kube-", "tunl", "vxlan.calico"];
/// Each line of the output starts with a label, since a login may print a banner.
const SCRIPT: &str = r#"PATH=$PATH:/usr/sbin:/sbin
echo "name $(uname -n)"; echo "user $(id -un)"; echo "ssh $SSH_CONNECTION"
. /etc/os-release && echo "os $ID${VERSION_ID:+-$VERSION_ID}"
if [ "$(id -u)" = 0 ]; then echo "root login"
elif sudo -n true </dev/null 2>/dev/null; then echo "root sudo"
elif command -v sudo >/dev/null; then echo "root password"
fi
echo "selinux $(cat /sys/fs/selinux/enforce 2>/dev/null)"
ip -o address show scope global | sed 's/^/address /'
ip route show default | sed 's/^/route /'
"#;

/// The way in which the user of a login becomes root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RootAccess {
    Login,
    Sudo,
    SudoWithPassword,
    None,
}

/// What the platform document needs to know of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    pub(crate) hostname: String,
    pub(crate) user: String,
    pub(crate) root_access: RootAccess,
    /// The port to which ssh has connected.
    pub(crate) port: u16,
    /// The port on which sshd listens. It differs behind a forwarded port.
    pub(crate) server_port: u16,
    pub(crate) is_enforcing_selinux: bool,
    pub(crate) os: Option<String>,
    /// At least one. The first is for the cluster.
    pub(crate) links: Vec<Link>,
}

/// An address of a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) interface: String,
    pub(crate) address: IpAddr,
    pub(crate) network: Cidr,
}

/// Moves each host's address for the cluster to the front. It prefers an address in `wanted`, and then one that no
/// other host has: behind Vagrant's NAT, all hosts have the same one. Returns another network that could serve all
/// hosts.
pub(crate) fn choose_links(hosts: &mut [&mut Facts], wanted: &[Cidr]) -> Option<Cidr> {
    let mut owners: HashMap<IpAddr, usize> = HashMap::new();
    for link in hosts.iter().flat_map(|host| &host.links) {
        *owners.entry(link.address).or_default() += 1;
    }

    let is_shared = |link: &Link| owners[&link.address] > 1;
    for host in &mut *hosts {
        host.links.sort_by_key(|link| {
            (!wanted.iter().any(|network| network.contains(link.address)), is_shared(link))
        });
    }

    let [first, _, ..] = &*hosts else { return None };
    let is_common = |network: &Cidr| {
        network.family() == first.links[0].network.family()
            && *network != first.links[0].network
            && hosts
                .iter()
                .all(|host| host.links.iter().any(|link| link.network == *network && !is_shared(link)))
    };
    first.links.iter().map(|link| link.network).find(is_common)
}

/// Returns the host and port of `[ssh://][USER@]HOST[:PORT]`.
pub(crate) fn host_and_port(destination: &str) -> (&str, Option<u16>) {
    let address = destination.trim_start_matches("ssh://").rsplit('@').next().unwrap_or_default();
    values::Address::split(address.trim_end_matches('/')).unwrap_or((address, None))
}

fn ssh_command(destination: &str, args: &InitArgs, options: &[&str]) -> Command {
    let mut command = Command::new("ssh");
    command.args(options).args(ssh::client::batch_args(CONNECT_TIMEOUT, args.accept_new, Vec::new()));
    command.args(args.ssh_config.iter().flat_map(|file| ["-F".as_ref(), file.as_os_str()]));
    command.args(args.user.iter().flat_map(|user| ["-l", user]));
    // ssh takes a port only in a URL.
    let needs_scheme = host_and_port(destination).1.is_some() && !destination.starts_with("ssh://");
    command.arg("--").arg(if needs_scheme { format!("ssh://{destination}") } else { destination.to_owned() });
    command
}

/// Returns the port that ssh derives from its arguments and its configuration.
fn client_port(destination: &str, args: &InitArgs) -> Option<u16> {
    let mut command = ssh_command(destination, args, &["-G"]);
    let settings = process::run(&mut command, &RunOptions::with_timeout(TIMEOUT)).ok()?.stdout;
    String::from_utf8_lossy(&settings).lines().find_map(|line| line.strip_prefix("port ")?.parse().ok())
}

pub(crate) fn ask(destination: &str, args: &InitArgs) -> Result<Facts> {
    let context = format!("asking {destination}");
    let (host, port) = host_and_port(destination);

    // In a document, port 22 leaves the choice to ssh's configuration.
    if port == Some(22)
        && let Some(other) = client_port(host, args)
        && other != 22
    {
        let reason = format!("your ssh configuration gives {host} port {other}, which cluster-up would use");
        return Err(
            Error::invalid(context, reason).hint("give port 22 a Host entry of its own, and name that")
        );
    }

    let mut command = ssh_command(destination, args, &[]);
    command.arg("sh");
    let options = RunOptions { input: SCRIPT.into(), ..RunOptions::with_timeout(TIMEOUT) };
    let output = process::run(&mut command, &options).context(&context)?;
    if !output.exit.success() {
        let messages = String::from_utf8_lossy(&output.stderr);
        let error = Error::unavailable(context, messages.lines().next_back().unwrap_or("no response"));
        return Err(match ssh::classify::parse_failure(&messages) {
            Some(SshError::HostKey) if !args.accept_new && !messages.contains("has changed") => {
                error.hint("add --accept-new to trust the keys of new hosts, or log in once with ssh")
            }
            Some(SshError::Auth) if args.user.is_none() && !destination.contains('@') => error.hint(
                "name the user, such as --user root; the key comes from your ssh configuration or agent",
            ),
            Some(SshError::Auth) => {
                error.hint("load the key into an agent, or name it as IdentityFile in your ssh configuration")
            }
            failure => failure.and_then(ssh::classify::hint).into_iter().fold(error, Error::hint),
        });
    }

    let facts = parse(&String::from_utf8_lossy(&output.stdout), args.vip)
        .ok_or_else(|| Error::invalid(context, "`ip address` shows no address; is iproute2 installed?"))?;
    Ok(Facts { port: port.or_else(|| client_port(destination, args)).unwrap_or(22), ..facts })
}

fn parse(output: &str, vip: Option<IpAddr>) -> Option<Facts> {
    let lines = |label: &'static str| {
        let words = output.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        words.filter(move |words| words.first() == Some(&label))
    };
    let word = |label, index: usize| Some((*lines(label).next()?.get(index)?).to_owned());
    // Such a line is `address 2: eth0 inet 10.0.0.5/24 …`.
    let addresses = lines("address").filter_map(|words| {
        let (address, prefix) = words.get(4)?.split_once('/')?;
        let address: IpAddr = address.parse().ok()?;
        Some(Link {
            interface: words[2].to_owned(),
            address,
            network: Cidr::enclosing(address, prefix.parse().ok()?)?,
        })
    });

    // That line is `ssh CLIENT_ADDRESS CLIENT_PORT SERVER_ADDRESS SERVER_PORT`.
    let reached: Option<IpAddr> = word("ssh", 3).and_then(|address| address.parse().ok());
    let default_interface =
        lines("route").find_map(|words| words.into_iter().skip_while(|word| *word != "dev").nth(1));

    // A balancer may hold the virtual address already.
    let mut links: Vec<_> = addresses.filter(|link| Some(link.address) != vip).collect();
    links.retain(|link| !CLUSTER_INTERFACES.iter().any(|prefix| link.interface.starts_with(prefix)));
    links.sort_by_key(|Link { interface, address, network }| {
        let has_vip = vip.is_some_and(|vip| network.contains(vip));
        (
            !has_vip,
            Some(*address) != reached,
            Some(interface.as_str()) != default_interface,
            address.is_ipv6(),
        )
    });

    let port = word("ssh", 4).and_then(|port| port.parse().ok()).unwrap_or(22);
    Some(Facts {
        hostname: word("name", 1)?,
        user: word("user", 1)?,
        root_access: match word("root", 1).as_deref() {
            Some("login") => RootAccess::Login,
            Some("sudo") => RootAccess::Sudo,
            Some("password") => RootAccess::SudoWithPassword,
            _ => RootAccess::None,
        },
        port,
        server_port: port,
        is_enforcing_selinux: word("selinux", 1).as_deref() == Some("1"),
        os: word("os", 1),
        links: Some(links).filter(|links| !links.is_empty())?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "Welcome!\nname lb1.lan\nuser ops\nssh 192.0.2.9 50000 192.0.2.11 2222\nos debian-12\n\
        address 2: eno1    inet 192.0.2.11/24 brd 192.0.2.255 scope global eno1\n\
        address 3: bond0    inet 10.1.0.100/22 scope global bond0\n\
        address 3: bond0    inet 10.1.2.11/22 scope global bond0\n\
        route default via 10.1.0.1 dev bond0\n";

    #[test]
    fn prefers_the_network_of_the_virtual_address_but_not_that_address() {
        let facts = parse(OUTPUT, "10.1.0.100".parse().ok()).unwrap();
        assert_eq!(
            format!("{} {} {}", facts.links[0].interface, facts.links[0].address, facts.links[0].network),
            "bond0 10.1.2.11 10.1.0.0/22"
        );
    }

    #[test]
    fn an_address_that_hosts_share_is_passed_over_and_a_choice_is_named() {
        let choose = |second: &str, wanted: &[Cidr]| {
            let [mut a, mut b] = [OUTPUT, second].map(|output| parse(output, None).unwrap());
            let other = choose_links(&mut [&mut a, &mut b], wanted);
            format!("{} {} {}", a.links[0].address, b.links[0].address, other.iter().count())
        };
        assert_eq!(choose(&OUTPUT.replace("10.1.2.11", "10.1.2.12"), &[]), "10.1.2.11 10.1.2.12 0");
        let second = OUTPUT.replace(".2.11", ".2.12");
        assert_eq!(choose(&second, &[]), "192.0.2.11 192.0.2.12 1");
        assert_eq!(choose(&second, &["10.0.0.0/8".parse().unwrap()]), "10.1.2.11 10.1.2.12 1");
    }

    #[test]
    fn otherwise_takes_the_address_that_ssh_reached() {
        let facts = parse(OUTPUT, None).unwrap();
        assert_eq!(
            (facts.links[0].interface.as_str(), facts.server_port, facts.os.as_deref()),
            ("eno1", 2222, Some("debian-12"))
        );
    }
}
