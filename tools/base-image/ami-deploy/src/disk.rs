//! The disks of a launch template, beside those of an image.

use serde::Deserialize;
use serde_json::Value;

use crate::image::Image;

/// A disk of an AMI. Those of a template stay untyped, because a new version has to repeat all their fields.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BlockDeviceMapping {
    device_name: String,
    /// `None` for an instance store volume.
    #[serde(default, deserialize_with = "aws::empty_as_default")]
    ebs: Option<EbsBlockDevice>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct EbsBlockDevice {
    /// In GiB.
    volume_size: Option<String>,
}

impl BlockDeviceMapping {
    fn size_gib(&self) -> Option<u64> {
        self.ebs.as_ref()?.volume_size.as_ref()?.parse().ok()
    }
}

/// Those of a list; an empty one is an empty text.
pub(crate) fn disks(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The image's own disk in the place of a template's.
fn of_image<'a>(image: &'a Image, disk: &Value) -> Option<&'a BlockDeviceMapping> {
    let mut mappings = image.block_device_mapping.iter();
    mappings.find(|mapping| disk["deviceName"] == *mapping.device_name && mapping.ebs.is_some())
}

/// A template's disks for a request: a new version inherits no snapshots. Where the image brings the disk,
/// the snapshot is that of the old image, and stays behind.
pub(crate) fn repeated(data: &Value, image: Option<&Image>) -> Value {
    let one = |disk: &Value| {
        let mut asked = capitalized(disk);
        let is_brought = image.is_some_and(|image| {
            disk["deviceName"].as_str() == image.root_device_name.as_deref()
                || of_image(image, disk).is_some()
        });
        if is_brought && let Some(Value::Object(ebs)) = asked.get_mut("Ebs") {
            ebs.remove("SnapshotId");
        }
        asked
    };
    disks(&data["blockDeviceMappingSet"]).map(one).collect()
}

/// The template's disks that are smaller than the image's: the device, its GiB, and those needed.
pub(crate) fn too_small<'a>(data: &Value, image: &'a Image) -> Vec<(&'a str, u64, u64)> {
    let mut all = Vec::new();
    for disk in disks(&data["blockDeviceMappingSet"]) {
        if let Some(mapping) = of_image(image, disk)
            && let (Some(has), Some(needs)) = (gib(disk), mapping.size_gib())
            && has < needs
        {
            all.push((mapping.device_name.as_str(), has, needs));
        }
    }
    all
}

fn gib(disk: &Value) -> Option<u64> {
    disk["ebs"]["volumeSize"].as_str()?.parse().ok()
}

/// Names begin with a small letter in answers, and with a capital in requests.
fn capitalized(value: &Value) -> Value {
    let Value::Object(fields) = value else { return value.clone() };
    let field = |(name, value): (&String, &Value)| {
        let mut name = name.clone();
        if let Some(first) = name.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        (name, capitalized(value))
    };
    Value::Object(fields.iter().map(field).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn image(disks: &Value) -> Image {
        let image =
            json!({"imageState": "available", "rootDeviceName": "/dev/xvda", "blockDeviceMapping": disks});
        Image::deserialize(image).unwrap()
    }

    // aws/aws-cli#4297
    #[test]
    fn a_disk_of_data_keeps_its_snapshot_and_the_root_does_not() {
        let data = json!({"blockDeviceMappingSet": [
            {"deviceName": "/dev/xvda", "ebs": {"snapshotId": "snap-1", "volumeSize": "8"}},
            {"deviceName": "/dev/sdf", "ebs": {"snapshotId": "snap-2"}}]});
        let asked = json!([
            {"DeviceName": "/dev/xvda", "Ebs": {"VolumeSize": "8"}},
            {"DeviceName": "/dev/sdf", "Ebs": {"SnapshotId": "snap-2"}}]);
        assert_eq!(repeated(&data, Some(&image(&json!("")))), asked);
    }

    #[test]
    fn an_image_does_not_fit_on_a_smaller_disk() {
        let of = |size: &str| json!([{"deviceName": "/dev/xvda", "ebs": {"volumeSize": size}}]);
        let data = json!({"blockDeviceMappingSet": of("20")});
        assert_eq!(too_small(&data, &image(&of("100"))), [("/dev/xvda", 20, 100)]);
        assert!(too_small(&data, &image(&of("20"))).is_empty());
    }
}
