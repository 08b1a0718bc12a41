//! Compares the block device mappings of a launch template with those of an AMI.

use serde::Deserialize;
use serde_json::Value;

use crate::image::Image;

/// A block device mapping of an AMI. A template's mappings stay untyped, because a new version has to repeat
/// all their fields.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BlockDeviceMapping {
    device_name: String,
    /// `None` for an instance store volume.
    ebs: Option<EbsBlockDevice>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct EbsBlockDevice {
    /// The size of the EBS volume in GiB.
    volume_size: Option<String>,
    /// Whether the snapshot is encrypted, as the string `true` or `false`.
    encrypted: Option<String>,
}

impl BlockDeviceMapping {
    fn size_gib(&self) -> Option<u64> {
        self.ebs.as_ref()?.volume_size.as_ref()?.parse().ok()
    }
}

/// Iterates over a list of block device mappings.
pub(crate) fn disks(mappings: &Value) -> impl Iterator<Item = &Value> {
    mappings.as_array().into_iter().flatten()
}

/// Returns the image's EBS mapping for the same device as the template's `disk`.
fn find_image_mapping<'a>(image: &'a Image, disk: &Value) -> Option<&'a BlockDeviceMapping> {
    let mut mappings = image.block_device_mapping.iter();
    mappings.find(|mapping| disk["deviceName"] == *mapping.device_name && mapping.ebs.is_some())
}

/// Converts a template's block device mappings for a request, because a new version inherits no snapshots. A
/// device that the new image provides loses its snapshot ID, which belongs to the old image.
pub(crate) fn mappings_for_request(template_data: &Value, image: Option<&Image>) -> Value {
    let convert_mapping = |disk: &Value| {
        let mut mapping = capitalize_keys(disk);
        let is_from_image = image.is_some_and(|image| {
            disk["deviceName"].as_str() == image.root_device_name.as_deref()
                || find_image_mapping(image, disk).is_some()
        });
        if is_from_image && let Some(Value::Object(ebs)) = mapping.get_mut("Ebs") {
            ebs.remove("SnapshotId");
        }
        mapping
    };
    disks(&template_data["blockDeviceMappingSet"]).map(convert_mapping).collect()
}

/// Returns the template's disks that are smaller than the image's, as device name, actual GiB and required
/// GiB.
pub(crate) fn undersized_disks<'a>(template_data: &Value, image: &'a Image) -> Vec<(&'a str, u64, u64)> {
    let mut small_disks = Vec::new();
    for disk in disks(&template_data["blockDeviceMappingSet"]) {
        if let Some(mapping) = find_image_mapping(image, disk)
            && let (Some(actual_gib), Some(required_gib)) = (volume_size_gib(disk), mapping.size_gib())
            && actual_gib < required_gib
        {
            small_disks.push((mapping.device_name.as_str(), actual_gib, required_gib));
        }
    }
    small_disks
}

/// Returns the old and the new name of the root device, if the template configures only the old one. If the
/// old image is gone, the two usual names are assumed.
pub(crate) fn orphaned_root_device<'a>(
    template_data: &'a Value,
    image: &'a Image,
    old_image: Option<&Image>,
) -> Option<(&'a str, &'a str)> {
    let new_root = image.root_device_name.as_deref()?;
    let volumes = disks(&template_data["blockDeviceMappingSet"]).filter(|disk| disk["ebs"].is_object());
    let devices: Vec<_> = volumes.filter_map(|disk| disk["deviceName"].as_str()).collect();
    let is_old_root = |device: &&str| match old_image.and_then(|image| image.root_device_name.as_deref()) {
        Some(old_root) => *device == old_root,
        None => ["/dev/xvda", "/dev/sda1"].contains(device),
    };
    let old_root = devices.iter().copied().find(is_old_root)?;
    if devices.contains(&new_root) { None } else { Some((old_root, new_root)) }
}

/// Returns the devices that the template wants unencrypted, although the image's snapshot is encrypted.
pub(crate) fn wrongly_unencrypted_disks<'a>(
    template_data: &'a Value,
    image: &'a Image,
) -> impl Iterator<Item = &'a str> {
    let unencrypted =
        disks(&template_data["blockDeviceMappingSet"]).filter(|disk| disk["ebs"]["encrypted"] == "false");
    unencrypted
        .filter_map(|disk| find_image_mapping(image, disk))
        .filter(|mapping| mapping.ebs.as_ref().is_some_and(|ebs| ebs.encrypted.as_deref() == Some("true")))
        .map(|mapping| mapping.device_name.as_str())
}

fn volume_size_gib(disk: &Value) -> Option<u64> {
    disk["ebs"]["volumeSize"].as_str()?.parse().ok()
}

/// Capitalizes field names recursively: EC2 uses a lower-case initial in responses, and an upper-case one in
/// requests.
fn capitalize_keys(value: &Value) -> Value {
    let Value::Object(fields) = value else { return value.clone() };
    let capitalize_field = |(name, value): (&String, &Value)| {
        let mut name = name.clone();
        if let Some(initial) = name.get_mut(..1) {
            initial.make_ascii_uppercase();
        }
        (name, capitalize_keys(value))
    };
    Value::Object(fields.iter().map(capitalize_field).collect())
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
    fn keeps_data_disk_snapshots_and_drops_the_root_snapshot() {
        let template_data = json!({"blockDeviceMappingSet": [
            {"deviceName": "/dev/xvda", "ebs": {"snapshotId": "snap-1", "volumeSize": "8"}},
            {"deviceName": "/dev/sdf", "ebs": {"snapshotId": "snap-2"}}]});
        let expected = json!([
            {"DeviceName": "/dev/xvda", "Ebs": {"VolumeSize": "8"}},
            {"DeviceName": "/dev/sdf", "Ebs": {"SnapshotId": "snap-2"}}]);
        assert_eq!(mappings_for_request(&template_data, Some(&image(&json!([])))), expected);
    }

    #[test]
    fn reports_a_disk_smaller_than_the_image() {
        let mappings = |size: &str| json!([{"deviceName": "/dev/xvda", "ebs": {"volumeSize": size}}]);
        let template_data = json!({"blockDeviceMappingSet": mappings("20")});
        assert_eq!(undersized_disks(&template_data, &image(&mappings("100"))), [("/dev/xvda", 20, 100)]);
        assert!(undersized_disks(&template_data, &image(&mappings("20"))).is_empty());
    }

    #[test]
    fn reports_settings_for_a_root_device_that_the_new_image_lacks() {
        let new_image = image(&json!([]));
        let mut old_image = image(&json!([]));
        let is_orphaned = |devices: &[&str], old_image: Option<&Image>| {
            let mappings: Value = devices.iter().map(|name| json!({"deviceName": name, "ebs": {}})).collect();
            orphaned_root_device(&json!({"blockDeviceMappingSet": mappings}), &new_image, old_image).is_some()
        };
        assert!(is_orphaned(&["/dev/sda1"], None) && !is_orphaned(&["/dev/sda1"], Some(&old_image)));
        old_image.root_device_name = Some("/dev/sda1".to_owned());
        assert!(is_orphaned(&["/dev/sda1", "/dev/sdf"], Some(&old_image)));
        assert!(!is_orphaned(&["/dev/sdf"], Some(&old_image)));
        assert!(!is_orphaned(&["/dev/sda1", "/dev/xvda"], Some(&old_image)));
    }

    #[test]
    fn reports_an_unencrypted_disk_for_an_encrypted_snapshot() {
        let mappings =
            |encrypted: &str| json!([{"deviceName": "/dev/xvda", "ebs": {"encrypted": encrypted}}]);
        let template_data = json!({"blockDeviceMappingSet": mappings("false")});
        assert_eq!(wrongly_unencrypted_disks(&template_data, &image(&mappings("true"))).count(), 1);
        assert_eq!(wrongly_unencrypted_disks(&template_data, &image(&mappings("false"))).count(), 0);
    }
}
