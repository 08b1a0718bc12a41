//! Options of `plan` and `set`, and the manifest edit that both compute.

use calico::{DesiredSettings, InstallMethod};
use clap::Args;
use cli::{Context, Error, Input};
use platform::{Encap, Platform};
use records::{Finding, Status};
use values::cidr::{Cidr, Family};

use crate::pools::{self, IpPool};
use crate::{MAX_INPUT_BYTES, check, check_manifest, parse, read_settings};

/// The manifest and, optionally, the cluster's IP pools.
#[derive(Args)]
pub(crate) struct InputArgs {
    /// The cluster's pools, as `kubectl get ippools -o json` prints them
    #[arg(long, value_name = "FILE")]
    pub(crate) pools: Option<Input>,
    /// The manifest; standard input if `-`
    #[arg(default_value = "-")]
    pub(crate) file: Input,
}

/// The values to set and the manifest to edit.
#[derive(Args)]
pub(crate) struct EditArgs {
    #[command(flatten)]
    values: ValueArgs,
    #[command(flatten)]
    pub(crate) source: InputArgs,
}

/// The desired network settings.
#[derive(Args)]
#[group(required = true, multiple = true)]
pub(crate) struct ValueArgs {
    /// Use the values of this platform document
    #[arg(long, value_name = "FILE")]
    platform: Option<Input>,
    /// The pod network; once for IPv4, once for IPv6
    #[arg(long, value_name = "NETWORK")]
    cidr: Vec<Cidr>,
    /// Encapsulation: none, ipip, ipip-cross-subnet, vxlan, vxlan-cross-subnet
    #[arg(long, value_name = "MODE", value_parser = calico::parse_encap)]
    encap: Option<Encap>,
    /// Address autodetection, such as kubernetes-internal-ip or cidr=10.0.0.0/24
    #[arg(long, value_name = "METHOD", value_parser = calico::parse_autodetect_method)]
    autodetect: Option<String>,
    /// Prefix length of a node's address block: 20 to 32, or 116 to 128 for IPv6
    #[arg(long, value_name = "BITS", value_parser = parse_block_size)]
    block_size: Vec<u8>,
}

fn parse_block_size(text: &str) -> Result<u8, String> {
    let size = text.parse().ok().filter(|size| check::is_block_size(*size));
    size.ok_or_else(|| format!("`{text}` is not 20 to 32 (IPv4) or 116 to 128 (IPv6)"))
}

impl InputArgs {
    pub(crate) fn read_pools(&self) -> cli::Result<Vec<IpPool>> {
        let Some(input) = &self.pools else { return Ok(Vec::new()) };
        let pools = input.parse_json(MAX_INPUT_BYTES, pools::parse_ip_pools);
        pools.map_err(|error| error.hint("kubectl get ippools -o json"))
    }
}

/// The manifest before and after the edit, and the checks that the new values fail.
pub(crate) struct EditResult {
    pub(crate) original_text: String,
    pub(crate) edited_text: String,
    pub(crate) failures: Vec<Finding>,
}

impl EditResult {
    /// Returns whether the edited manifest may be printed. A setting that merely has no effect is harmless.
    pub(crate) fn is_usable(&self) -> bool {
        self.failures.iter().all(|finding| finding.check == "no-effect")
    }
}

impl EditArgs {
    pub(crate) fn edit(&self) -> cli::Result<EditResult> {
        let values = &self.values;
        let file = &self.source.file;
        ensure_single_stdin([Some(file), self.source.pools.as_ref(), values.platform.as_ref()])?;

        let platform =
            values.platform.as_ref().map(|file| file.parse_document(platform::parse)).transpose()?;
        let pools = self.source.read_pools()?;
        let original_text = file.read_text(MAX_INPUT_BYTES)?;
        let desired_settings = values.desired_settings(platform.as_ref())?;
        self.check_canal_support(&original_text, &desired_settings)?;

        let mut edited_text =
            calico::edit_manifest(&original_text, &desired_settings).context(format!("editing {file}"))?;
        if let Some(repository) =
            platform.as_ref().and_then(|platform| platform.cluster.image_repository.as_ref())
        {
            edited_text =
                calico::set_image_repository(&edited_text, repository).context(format!("editing {file}"))?;
        }

        if let Some((reason, hint)) = yaml::manifests::edit_protection(&original_text)
            && edited_text != original_text
        {
            return Err(Error::invalid(format!("editing {file}"), reason).hint(hint));
        }

        let findings = check_manifest(&edited_text, file, platform.as_ref(), &pools)?;
        let (failures, warnings): (Vec<_>, Vec<_>) = findings
            .into_iter()
            .filter(check::applies_to_set)
            .filter(|finding| finding.check != "family" || desired_settings.cidr(Family::V6).is_none())
            .partition(|finding| finding.status == Status::Fail);
        for finding in failures.iter().chain(&warnings) {
            let current = finding.current.as_deref().unwrap_or_default();
            let message = format!("{} {current}: {}", finding.target, finding.why);
            finding
                .fix
                .as_ref()
                .map_or_else(|| cli::warn(&message), |fix| cli::warn_with_hint(&message, fix));
        }

        Ok(EditResult { original_text, edited_text, failures })
    }

    /// Rejects values that canal.yaml has no setting for, and warns if it gets an IPv6 network.
    fn check_canal_support(&self, text: &str, desired: &DesiredSettings) -> cli::Result<()> {
        let stream = parse(text, &self.source.file)?;
        let is_canal = read_settings(&stream, &self.source.file)?
            .iter()
            .all(|setting| setting.install_method == InstallMethod::Canal);
        let values = &self.values;
        if is_canal
            && (values.encap.is_some() || values.autodetect.is_some() || !values.block_size.is_empty())
        {
            let reason = "canal.yaml leaves encapsulation and addresses to flannel: only --cidr applies";
            return Err(Error::invalid(format!("editing {}", self.source.file), reason)
                .hint("edit \"Backend\" in net-conf.json"));
        }

        if is_canal && desired.cidrs.iter().any(|cidr| cidr.family() == Family::V6) {
            let hint = "add \"EnableIPv6\": true and \"IPv6Network\" to net-conf.json, or take calico.yaml";
            cli::warn_with_hint(
                "flannel, which carries the traffic in canal.yaml, is not configured for the IPv6 network",
                hint,
            );
        }
        Ok(())
    }
}

impl ValueArgs {
    /// Returns the platform's values, overridden by the command-line options.
    fn desired_settings(&self, platform: Option<&Platform>) -> cli::Result<DesiredSettings> {
        let mut desired_settings = platform.map_or_default(DesiredSettings::from_platform);
        for family in [Family::V4, Family::V6] {
            let mut cidrs = self.cidr.iter().filter(|cidr| cidr.family() == family);
            if let Some(cidr) = cidrs.next() {
                desired_settings.cidrs.retain(|other| other.family() != family);
                desired_settings.cidrs.push(*cidr);
            }
            if cidrs.next().is_some() {
                return Err(Error::invalid(
                    "reading arguments",
                    format!("--cidr is given twice for {family}"),
                ));
            }
        }

        desired_settings.encap = self.encap.or(desired_settings.encap);
        desired_settings.autodetect = self.autodetect.clone().or(desired_settings.autodetect);
        for size in &self.block_size {
            let field = if *size <= 32 {
                &mut desired_settings.block_size
            } else {
                &mut desired_settings.block_size6
            };
            *field = Some(*size);
        }

        Ok(desired_settings)
    }
}

pub(crate) fn ensure_single_stdin(inputs: [Option<&Input>; 3]) -> cli::Result<()> {
    if inputs.into_iter().flatten().filter(|input| **input == Input::Stdin).count() > 1 {
        return Err(Error::invalid("reading arguments", "only one file can be standard input"));
    }
    Ok(())
}
