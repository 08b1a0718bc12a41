//! The action `pin`: writes the machines' UUIDs into the document, and leaves the rest of its text as it is.

use std::path::Path;

use cli::{Answer, Context, Error, Input, Out, Result, RunContext};
use cluster_records::Machine;
use platform::install::MachineUuid;
use platform::{Host, Platform};
use records::{Action, Change, Finding};
use yaml::edit::{Edits, Stream, Value};

use crate::connect::with_controller;
use crate::{other_machine, refusal};

/// Returns the machine, or the reason not to pin it.
fn identify(
    platform: &Platform,
    host: &Host,
    run: &RunContext,
) -> Result<std::result::Result<Machine, Finding>> {
    with_controller(platform, host, run, |mut controller| {
        let uuids = controller.uuids()?;
        let refuse = |why, fix| Ok(Err(refusal(host, "uuid", why, fix).with_current(uuids.join(", "))));
        let index = match uuids.iter().position(|uuid| host.has_uuid(uuid)) {
            Some(index) => index,
            None if host.uuid.is_some() => return Ok(Err(other_machine(host, &uuids))),
            None if uuids.len() > 1 => {
                return refuse("its BMC has several systems", "give the host the right one as its uuid");
            }
            None if MachineUuid::parse(&uuids[0]).is_none() => {
                return refuse("its BMC reports no UUID of its own", "set one with the vendor's tool");
            }
            None => 0,
        };
        controller.select(index);
        Ok(Ok(Machine { host: host.name.clone(), uuid: uuids[index].clone(), ..controller.describe() }))
    })
}

/// Adds the key `uuid` after the name of each of these hosts. Returns `None` if the text cannot be edited that way.
fn with_uuids(text: &str, machines: &[Machine]) -> Option<String> {
    let stream = Stream::parse(text).ok()?;
    let Value::List(hosts) = &stream.documents.first()?.root.get("hosts")?.value else { return None };
    let mut edits = Edits::new(&stream);

    for Machine { host, uuid, .. } in machines {
        let entry = hosts.iter().find(|entry| {
            let name = entry.get("name").map(|name| &name.value);
            matches!(name, Some(Value::Scalar(name, _)) if name == host)
        })?;
        let (key, name) = entry.entry("name")?;
        if text[entry.range.clone()].starts_with('{') {
            edits.replace(name.range.end..name.range.end, format!(", uuid: {uuid}"));
        } else {
            edits.add_lines(name.line, &format!("{}uuid: {uuid}", " ".repeat(key.column as usize - 1)));
        }
    }
    edits.apply().ok()
}

pub(crate) fn run(
    platform: &Platform,
    hosts: &[&Host],
    document: &Path,
    is_plan: bool,
    context: &RunContext,
    out: &mut Out,
) -> Result {
    let writing = format!("writing {}", document.display());
    if hosts.is_empty() {
        return Err(Error::invalid("reading the platform document", "no host has the key bmc"));
    }

    let mut machines = Vec::new();
    let mut findings = Vec::new();
    let mut failure: Option<Error> = None;
    for host in hosts {
        match identify(platform, host, context) {
            Ok(Ok(machine)) => {
                out.emit(&machine)?;
                if host.uuid.is_none() {
                    machines.push(machine);
                }
            }
            Ok(Err(finding)) => findings.push(finding),
            Err(error) => {
                // The last error ends the run, after the other hosts are pinned. Earlier ones become warnings.
                if let Some(earlier) = failure.replace(error) {
                    cli::warn(earlier.to_string());
                }
            }
        }
    }

    if !machines.is_empty() {
        let text = Input::File(document.into()).read_text(platform::MAX_BYTES)?;
        let edited = with_uuids(&text, &machines).ok_or_else(|| {
            Error::invalid(&writing, "its hosts are not a plain list").hint("add each uuid by hand")
        })?;

        // Two hosts whose BMC addresses lead to one machine get the same UUID, which the parser rejects.
        platform::parse(&edited)
            .map_err(|problems| Error::invalid_all(&writing, problems).hint("correct bmc.address"))?;
        if !is_plan {
            let file = document.canonicalize().context(&writing)?;
            files::replace(&file, edited.as_bytes(), &files::Attributes::from_path(&file).context(&writing)?)
                .context(&writing)?;
        }

        for Machine { host, uuid, .. } in &machines {
            out.emit(&Change {
                target: host.clone(),
                path: Some(document.display().to_string()),
                action: Action::Update,
                before_sha256: None,
                after_sha256: None,
                diff: Some(format!("+uuid: {uuid}")),
            })?;
        }
    }

    let answer = out.emit_findings(findings)?;
    if let Some(error) = failure {
        return Err(error);
    }
    Ok(if is_plan && !machines.is_empty() { Answer::No } else { answer })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_styles_and_line_endings_stay() {
        let machines =
            ["a", "b"].map(|host| Machine { host: host.into(), uuid: "U".into(), ..Machine::default() });
        let edited = with_uuids(
            "hosts:\r\n  - {ip: 1, name: 'a'} # old\r\n  - name: b # new\r\n    ip: 2\r\n",
            &machines,
        );
        assert_eq!(
            edited.unwrap(),
            "hosts:\r\n  - {ip: 1, name: 'a', uuid: U} # old\r\n  - name: b # new\r\n    uuid: U\r\n    ip: 2\r\n"
        );
    }
}
