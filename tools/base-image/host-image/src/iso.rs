//! Packs the system and the files of one host into an ISO file.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use cli::{Context, Result};
use cluster_records::HostImage;
use host_setup::{Login, Site, run, settings};
use platform::Host;
use platform::install::Install;

use crate::system::System;

const BOOT_SCRIPT: &str = include_str!("../templates/live-boot.sh");
const ISO: &str = include_str!("../templates/iso.sh");
/// An empty file here disables the rule of the same name, which would assemble old arrays, and let them resynchronize.
const ARRAY_RULES: &str = "etc/udev/rules.d/64-md-raid-assembly.rules";
const READ_ONLY_RULE: &str = r#"ACTION=="add", SUBSYSTEM=="block", ENV{DEVTYPE}=="disk", KERNEL!="md*|loop*", RUN+="/usr/sbin/blockdev --setro $devnode""#;

fn write_files(root: &Path, files: impl IntoIterator<Item = (String, String)>) -> std::io::Result<()> {
    for (name, content) in files {
        let path = root.join(name);
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        fs::write(path, content)?;
    }
    Ok(())
}

/// Returns the host's image. An earlier one stays if it is current, since the host may be running it.
pub(crate) fn provide(site: &Site, system: &System, host: &Host, install: &Install) -> Result<HostImage> {
    let image = site.image_settings()?;
    let own_files = settings::render(site, host, install)?;
    let directory = image.directory.as_ref().map_or_else(|| site.directory.clone(), PathBuf::from);
    let earlier = site.image(host)?;
    let record = |path: &Path| HostImage {
        host: host.name.clone(),
        path: path.display().to_string(),
        url: image.url.as_ref().map(|url| {
            format!("{}/{}", url.trim_end_matches('/'), path.file_name().unwrap_or_default().display())
        }),
        system_sha256: system.sha256.clone(),
        settings_sha256: settings::digest(&own_files),
    };

    if let Some(earlier) = &earlier {
        let path = Path::new(&earlier.path);
        let is_trusted = site.path(host, "known_hosts").exists();
        if is_trusted && path.exists() && path.parent() == Some(&directory) && record(path) == *earlier {
            return Ok(earlier.clone());
        }
    }

    let id = uuid::Uuid::new_v4().simple().to_string();
    let path = directory.join(format!("{}-{id}.iso", host.name));
    let label = format!("BAREPLANE_{:.8}", id.to_uppercase());
    let context = format!("writing {}", path.display());
    let work = tempfile::tempdir_in(&site.directory).context(&context)?;
    let new = record(&path);
    let menu = format!(
        "set timeout=0\nmenuentry 'Live system of {}' {{\n  linux /vmlinuz boot=bareplane-live bareplane.label={label} noresume systemd.gpt_auto=0 console=ttyS0,115200 console=tty0 quiet\n  initrd /initrd /live.cpio\n}}\n",
        host.name
    );

    // host-install copies what is below `settings`.
    let mut contents: Vec<_> = own_files
        .iter()
        .flat_map(|(name, content)| {
            ["host", "host/usr/share/bareplane/settings"]
                .map(|root| (format!("{root}/{name}"), content.clone()))
        })
        .collect();
    contents.extend(
        [
            ("host/usr/share/bareplane/settings/etc/bareplane-settings.sha256", &*new.settings_sha256),
            ("host/etc/udev/rules.d/01-bareplane-read-only.rules", &format!("{READ_ONLY_RULE}\n")),
            (&format!("host/{ARRAY_RULES}"), ""),
            (&format!("initrd/{ARRAY_RULES}"), ""),
            ("initrd/scripts/bareplane-live", BOOT_SCRIPT),
            ("iso/boot/grub/grub.cfg", &menu),
            // Debian's signed GRUB looks for this file.
            ("iso/.disk/info", &label),
        ]
        .map(|(name, content)| (name.to_owned(), content.to_owned())),
    );

    write_files(work.path(), contents).and_then(|()| fs::create_dir_all(&directory)).context(&context)?;
    let key = run(
        Command::new("sh")
            .args(["-c", ISO, "sh", &label])
            .args([&system.directory, &path])
            .current_dir(work.path()),
        b"",
    )?;

    fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).context(&context)?;
    site.save(
        host,
        "known_hosts",
        &format!("{} {}", Login::LIVE_ALIAS, String::from_utf8_lossy(&key).trim()),
    )?;
    site.save(host, "image.json", &serde_json::json!(new).to_string())?;
    earlier
        .map_or(Ok(()), |earlier| files::remove(Path::new(&earlier.path)))
        .context("removing the earlier image")?;
    Ok(new)
}
