//! What is wanted of a manifest, and what comes of it.

use calico::{DesiredSettings, InstallMethod};
use cidr::{Cidr, Family};
use clap::Args;
use cli::{Context, Error, Input};
use platform::{Encap, Platform};
use records::{Finding, Status};

use crate::pools::{self, Pool};
use crate::{LIMIT_BYTES, check, judge, parse, settings};

/// What is judged, and by which pools.
#[derive(Args)]
pub(crate) struct Source {
    /// The cluster's pools, as `kubectl get ippools -o json` prints them
    #[arg(long, value_name = "FILE")]
    pub(crate) pools: Option<Input>,
    /// The manifest; standard input if `-`
    #[arg(default_value = "-")]
    pub(crate) file: Input,
}

/// What is set, and where.
#[derive(Args)]
pub(crate) struct Job {
    #[command(flatten)]
    values: Values,
    #[command(flatten)]
    pub(crate) source: Source,
}

/// What the manifest should say.
#[derive(Args)]
#[group(required = true, multiple = true)]
pub(crate) struct Values {
    /// Use the values of this platform document
    #[arg(long, value_name = "FILE")]
    platform: Option<Input>,
    /// The pod network; once for IPv4, once for IPv6
    #[arg(long, value_name = "NETWORK")]
    cidr: Vec<Cidr>,
    /// Encapsulation: none, ipip, ipip-cross-subnet, vxlan, vxlan-cross-subnet
    #[arg(long, value_name = "WORD", value_parser = calico::parse_encap)]
    encap: Option<Encap>,
    /// Address autodetection, such as kubernetes-internal-ip or cidr=10.0.0.0/24
    #[arg(long, value_name = "METHOD", value_parser = calico::parse_autodetect_method)]
    autodetect: Option<String>,
    /// Prefix length of a node's address block: 20 to 32, or 116 to 128 for IPv6
    #[arg(long, value_name = "BITS", value_parser = block_size)]
    block_size: Vec<u8>,
}

fn block_size(text: &str) -> Result<u8, String> {
    let size = text.parse().ok().filter(|size| check::is_block_size(*size));
    size.ok_or_else(|| format!("`{text}` is not 20 to 32 (IPv4) or 116 to 128 (IPv6)"))
}

impl Source {
    pub(crate) fn pools(&self) -> cli::Result<Vec<Pool>> {
        let Some(input) = &self.pools else { return Ok(Vec::new()) };
        let pools = input.parse_json(LIMIT_BYTES, pools::parse);
        pools.map_err(|error| error.hint("kubectl get ippools -o json"))
    }
}

/// The manifest before and after, and the failures of its new values.
pub(crate) struct Edited {
    pub(crate) before: String,
    pub(crate) after: String,
    pub(crate) failures: Vec<Finding>,
}

impl Edited {
    /// A setting without effect does no harm.
    pub(crate) fn is_usable(&self) -> bool {
        self.failures.iter().all(|finding| finding.check == "no-effect")
    }
}

impl Job {
    pub(crate) fn edited(&self) -> cli::Result<Edited> {
        let (values, file) = (&self.values, &self.source.file);
        one_standard_input([Some(file), self.source.pools.as_ref(), values.platform.as_ref()])?;
        let platform =
            values.platform.as_ref().map(|file| file.parse_document(platform::parse)).transpose()?;
        let pools = self.source.pools()?;
        let before = file.read_text(LIMIT_BYTES)?;
        let wanted = values.wanted(platform.as_ref())?;
        self.fits(&before, &wanted)?;
        let after = calico::edit_manifest(&before, &wanted).context(format!("editing {file}"))?;
        if let Some((why, hint)) = manifests::edit_protection(&before).filter(|_| after != before) {
            return Err(Error::invalid(format!("editing {file}"), why).hint(hint));
        }
        let findings = judge(&after, file, platform.as_ref(), &pools)?;
        let (refused, told): (Vec<_>, Vec<_>) = findings
            .into_iter()
            .filter(check::is_about_set)
            .filter(|finding| finding.check != "family" || wanted.cidr(Family::V6).is_none())
            .partition(|finding| finding.status == Status::Fail);
        for finding in refused.iter().chain(&told) {
            let about = finding.current.as_deref().unwrap_or_default();
            let message = format!("{} {about}: {}", finding.target, finding.why);
            finding
                .fix
                .as_ref()
                .map_or_else(|| cli::warn(&message), |fix| cli::warn_with_hint(&message, fix));
        }
        Ok(Edited { before, after, failures: refused })
    }

    /// Canal has no place for some values.
    fn fits(&self, text: &str, wanted: &DesiredSettings) -> cli::Result<()> {
        let stream = parse(text, &self.source.file)?;
        let canal = settings(&stream, &self.source.file)?
            .iter()
            .all(|setting| setting.install_method == InstallMethod::Canal);
        let values = &self.values;
        if canal && (values.encap.is_some() || values.autodetect.is_some() || !values.block_size.is_empty()) {
            let why = "canal.yaml leaves encapsulation and addresses to flannel: only --cidr applies";
            return Err(Error::invalid(format!("editing {}", self.source.file), why)
                .hint("edit \"Backend\" in net-conf.json"));
        }
        if canal && wanted.cidrs.iter().any(|cidr| cidr.family() == Family::V6) {
            let way = "add \"EnableIPv6\": true and \"IPv6Network\" to net-conf.json, or take calico.yaml";
            cli::warn_with_hint(
                "flannel, which carries the traffic in canal.yaml, is not configured for the IPv6 network",
                way,
            );
        }
        Ok(())
    }
}

impl Values {
    /// The platform's values, and those that were named in place of them.
    fn wanted(&self, platform: Option<&Platform>) -> cli::Result<DesiredSettings> {
        let mut wanted = platform.map(DesiredSettings::from_platform).unwrap_or_default();
        for family in [Family::V4, Family::V6] {
            let mut cidrs = self.cidr.iter().filter(|cidr| cidr.family() == family);
            if let Some(cidr) = cidrs.next() {
                wanted.cidrs.retain(|other| other.family() != family);
                wanted.cidrs.push(*cidr);
            }
            if cidrs.next().is_some() {
                return Err(Error::invalid(
                    "reading arguments",
                    format!("--cidr is given twice for {family}"),
                ));
            }
        }
        wanted.encap = self.encap.or(wanted.encap);
        wanted.autodetect = self.autodetect.clone().or(wanted.autodetect);
        for size in &self.block_size {
            let place = if *size <= 32 { &mut wanted.block_size } else { &mut wanted.block_size6 };
            *place = Some(*size);
        }
        Ok(wanted)
    }
}

pub(crate) fn one_standard_input(inputs: [Option<&Input>; 3]) -> cli::Result<()> {
    if inputs.into_iter().flatten().filter(|input| **input == Input::Stdin).count() > 1 {
        return Err(Error::invalid("reading arguments", "only one file can be standard input"));
    }
    Ok(())
}
