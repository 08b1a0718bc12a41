//! Parses the disk of an image, and the KMS keys that encrypt it.

use serde_json::{Value, json};
use values::units::Size;
use yaml::Field;

/// The default device. It is the root device of Amazon Linux and Debian.
const DEFAULT_DEVICE: &str = "/dev/xvda";
/// Parts of the names of parent images whose root device is `/dev/sda1`.
const SDA1_PARENTS: [&str; 8] = ["ubuntu", "canonical", "red-hat", "rhel", "centos", "rocky", "alma", "suse"];

#[derive(Debug)]
pub(crate) struct Disk {
    device: Option<String>,
    size_gib: u64,
    volume_type: &'static str,
    iops: Option<u64>,
    throughput_mibps: Option<u64>,
    pub(crate) is_encrypted: bool,
    pub(crate) kms_key: Option<KmsKey>,
}

/// A KMS key, by ID, alias or ARN.
#[derive(Clone, Debug)]
pub(crate) struct KmsKey(String);

impl KmsKey {
    /// Parses a key that must be in `region`, if that is known.
    pub(crate) fn parse(field: &Field, region: Option<&str>) -> Option<Self> {
        let key = field.text()?;
        let is_key_id = key.len() >= 32
            && key.trim_start_matches("mrk-").bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        match key.splitn(6, ':').collect::<Vec<_>>()[..] {
            ["arn", _, "kms", key_region, _, _] => {
                if let Some(region) = region.filter(|region| *region != key_region) {
                    field.report(format!("the key is in {key_region}, but is needed in {region}"));
                }
            }
            [name] if is_key_id || name.starts_with("alias/") => {}
            _ => field.report("expected the ID or ARN of a KMS key, or alias/NAME"),
        }

        Some(Self(key))
    }

    /// Whether AWS manages the key. No other account can use such a key.
    pub(crate) fn is_aws_managed(&self) -> bool {
        self.0.contains("alias/aws/")
    }

    /// Returns the ARN, which is the only form that Image Builder documents.
    pub(crate) fn arn(&self, region: &str, account: &str) -> String {
        if self.0.starts_with("arn:") {
            return self.0.clone();
        }
        let partition = aws::Partition::from_region(region).name;
        let resource_type = if self.0.starts_with("alias/") { "" } else { "key/" };
        format!("arn:{partition}:kms:{region}:{account}:{resource_type}{}", self.0)
    }
}

impl Disk {
    pub(crate) fn parse(field: &Field, region: Option<&str>) -> Option<Self> {
        let mut keys = field.mapping()?;
        let device = keys.optional("device", Field::text);
        let size = keys.required("size", |field| {
            let size = field.parse::<Size>()?;
            if !(1..=16000).contains(&(size.bytes >> 30)) || size.bytes % (1 << 30) != 0 {
                field.report("a disk must have 1GiB to 16000GiB, in whole GiB");
            }
            Some(size)
        });

        let volume_types = ["gp3", "gp2", "io1", "io2", "st1", "sc1", "standard"].map(|name| (name, name));
        let volume_type = keys.optional_or("type", "gp3", |field| field.one_of(&volume_types));
        let iops = keys.optional("iops", |field| field.integer(100..=64_000));
        let throughput_mibps = keys.optional("throughput", |field| field.integer(125..=1000));
        let is_encrypted = keys.optional_or("encrypted", true, Field::boolean);
        let kms_key = keys.optional("kms_key", |field| KmsKey::parse(field, region));
        keys.finish();

        let size_gib = size?.bytes >> 30;
        let disk = Self { device, size_gib, volume_type, iops, throughput_mibps, is_encrypted, kms_key };
        for problem in &disk.problems() {
            field.report(problem);
        }
        Some(disk)
    }

    /// Returns the reasons why EBS would not create the volume. Image Builder accepts such a recipe, and each
    /// build fails.
    fn problems(&self) -> Vec<String> {
        let Self { size_gib, volume_type, .. } = *self;
        let (sizes, iops_range) = match volume_type {
            "gp3" => (1..=16000, Some(3000..=(500 * size_gib).max(3000))),
            "io1" => (4..=16000, Some(100..=50 * size_gib)),
            "io2" => (4..=16000, Some(100..=1000 * size_gib)),
            "st1" | "sc1" => (125..=16000, None),
            "standard" => (1..=1024, None),
            _ => (1..=16000, None),
        };

        let mut problems = Vec::new();
        if !sizes.contains(&size_gib) {
            problems.push(format!("{volume_type} needs {}GiB to {}GiB", sizes.start(), sizes.end()));
        }

        match (self.iops, iops_range) {
            (None, Some(_)) if volume_type != "gp3" => problems.push(format!("{volume_type} needs `iops`")),
            (Some(_), None) => problems.push("only gp3, io1 and io2 take `iops`".to_owned()),
            (Some(iops), Some(range)) if !range.contains(&iops) => {
                let (min, max) = range.into_inner();
                problems.push(format!("{volume_type} with {size_gib}GiB allows {min} to {max} `iops`"));
            }
            _ => {}
        }

        match self.throughput_mibps {
            Some(_) if volume_type != "gp3" => problems.push("only gp3 takes `throughput`".to_owned()),
            Some(throughput) if throughput * 4 > self.iops.unwrap_or(3000) => {
                problems.push(format!("this `throughput` needs at least {} `iops`", throughput * 4));
            }
            _ => {}
        }
        if matches!(volume_type, "st1" | "sc1") && matches!(self.device(), DEFAULT_DEVICE | "/dev/sda1") {
            problems
                .push(format!("a machine cannot boot from {volume_type}: use another `type` or `device`"));
        }

        if self.kms_key.is_some() && !self.is_encrypted {
            problems.push("a disk with `kms_key` must be encrypted".to_owned());
        }
        problems
    }

    fn device(&self) -> &str {
        self.device.as_deref().unwrap_or(DEFAULT_DEVICE)
    }

    /// Whether the default device would add a second disk to `parent`, judging by its name.
    pub(crate) fn misses_root_device_of(&self, parent: &str) -> bool {
        self.device.is_none() && SDA1_PARENTS.iter().any(|name| parent.to_ascii_lowercase().contains(name))
    }

    /// Returns the block device mapping for a recipe.
    pub(crate) fn mapping(&self, region: &str, account: &str) -> Value {
        let mut ebs = json!({
            "volumeSize": self.size_gib,
            "volumeType": self.volume_type,
            "encrypted": self.is_encrypted,
            "deleteOnTermination": true,
        });
        for (name, value) in [
            ("iops", self.iops.map(Value::from)),
            ("throughput", self.throughput_mibps.map(Value::from)),
            ("kmsKeyId", self.kms_key.as_ref().map(|key| key.arn(region, account).into())),
        ] {
            if let Some(value) = value {
                ebs[name] = value;
            }
        }

        json!({"deviceName": self.device(), "ebs": ebs})
    }
}

#[cfg(test)]
mod tests {
    use crate::document::{parse, tests::IMAGE};

    #[test]
    fn rejects_a_volume_that_ebs_would_not_create() {
        for (disk, message) in [
            ("size: 20GiB, type: io2", "needs `iops`"),
            ("size: 20GiB, type: io1, iops: 1001", "100 to 1000"),
            ("size: 20GiB, iops: 1000", "3000 to 10000"),
            ("size: 20GiB, type: gp2, iops: 3000", "only gp3, io1"),
            ("size: 20GiB, throughput: 1000", "at least 4000"),
            ("size: 20GiB, type: st1, device: /dev/sdf", "125GiB"),
            ("size: 200GiB, type: sc1", "cannot boot"),
            ("size: 20GiB, kms_key: alias/a, encrypted: false", "must be encrypted"),
            ("size: 20GiB, kms_key: 'arn:aws:kms:us-east-1:012345678901:alias/a'", "needed in eu-west-1"),
            ("size: 20GiB, kms_key: images", "alias/NAME"),
        ] {
            let problems = parse(&format!("{IMAGE}disk: {{{disk}}}\n")).unwrap_err();
            assert!(problems.len() == 1 && problems[0].message.contains(message), "{disk}: {problems:?}");
        }
    }
}
