//! Finds the cluster and the user of a context in one or more kubeconfig files, merged as kubectl does.

use std::path::{Path, PathBuf};

use kube_client::config::{AuthInfo, Cluster, Kubeconfig, KubeconfigError};

use crate::{Error, Result};

/// The entries that a context refers to. Their paths no longer depend on the kubeconfig's directory.
#[derive(Default)]
pub(crate) struct Context {
    pub(crate) cluster_name: String,
    pub(crate) cluster: Cluster,
    pub(crate) user_name: String,
    pub(crate) user: AuthInfo,
    /// The file that defines the user, where renewed tokens are saved.
    pub(crate) user_file: Option<PathBuf>,
}

/// Reads the files and selects a context, by default the current one. The first definition of a name wins.
pub(crate) fn load(paths: &[PathBuf], context: Option<&str>) -> Result<Context> {
    let mut merged = Kubeconfig::default();
    let mut user_files = Vec::new();
    for path in paths {
        let kubeconfig = read(path).map_err(|error| match error {
            Error::Config(problems) if paths.len() > 1 => Error::Config(
                problems.iter().map(|problem| format!("{}: {problem}", path.display())).collect(),
            ),
            other => other,
        })?;
        user_files.extend(kubeconfig.auth_infos.iter().map(|user| (user.name.clone(), path)));
        merged = merged.merge(kubeconfig).map_err(|error| Error::config(error.to_string()))?;
    }

    let context = select(merged, context)?;
    let user_file = user_files.into_iter().find(|(name, _)| *name == context.user_name);
    Ok(Context { user_file: user_file.map(|(_, path)| path.clone()), ..context })
}

pub(crate) fn read(path: &Path) -> Result<Kubeconfig> {
    let bytes = files::read(path, yaml::MAX_BYTES)?;
    let text = files::text::decode_text(&bytes).map_err(|error| Error::config(error.to_string()))?;
    parse(&text, path.parent().unwrap_or(Path::new("")))
}

/// Parses one file. Relative paths in it are resolved against `dir`.
pub(crate) fn parse(text: &str, dir: &Path) -> Result<Kubeconfig> {
    let mut kubeconfig = Kubeconfig::from_yaml(text.trim_start_matches('\u{feff}')).map_err(|error| {
        // The library's message quotes the surrounding lines, which hold secrets.
        let line = match &error {
            KubeconfigError::Parse(error) => error.location().map(|location| location.line()),
            _ => None,
        };
        match (yaml::parse(text), line) {
            (Err(problems), _) => Error::from_yaml(&problems),
            (Ok(_), Some(line)) => Error::config(format!(
                "line {line}: not a kubeconfig: a key is missing, or a value has the wrong type"
            )),
            (Ok(_), None) => Error::config("not a kubeconfig"),
        }
    })?;

    // kubectl writes an empty name, which must not hide that of a later file.
    kubeconfig.current_context.take_if(|name| name.is_empty());
    kubeconfig.kind = None;
    kubeconfig.api_version = None;

    let resolve = |path: &mut Option<String>| {
        *path = path.take().filter(|path| !path.is_empty()).map(|path| dir.join(path).display().to_string());
    };
    for cluster in kubeconfig.clusters.iter_mut().filter_map(|entry| entry.cluster.as_mut()) {
        resolve(&mut cluster.certificate_authority);
    }

    for user in kubeconfig.auth_infos.iter_mut().filter_map(|entry| entry.auth_info.as_mut()) {
        [&mut user.client_certificate, &mut user.client_key, &mut user.token_file]
            .into_iter()
            .for_each(resolve);
        // A command without a slash is looked up in PATH.
        if let Some(exec) = &mut user.exec
            && exec.command.as_ref().is_some_and(|command| command.contains('/'))
        {
            resolve(&mut exec.command);
        }
    }

    Ok(kubeconfig)
}

pub(crate) fn select(kubeconfig: Kubeconfig, context: Option<&str>) -> Result<Context> {
    let names: Vec<_> = kubeconfig.contexts.iter().map(|entry| entry.name.as_str()).collect();
    let choices = match names.as_slice() {
        [] => "it has no contexts".to_owned(),
        names => format!("its contexts are {}", names.join(", ")),
    };
    let Some(name) = context.or(kubeconfig.current_context.as_deref()) else {
        return Err(Error::config(format!("no current-context; {choices}")));
    };

    let context = kubeconfig.contexts.iter().find(|entry| entry.name == name);
    let Some(context) = context.and_then(|entry| entry.context.clone()) else {
        return Err(Error::config(format!("no context `{name}`; {choices}")));
    };
    let cluster = kubeconfig.clusters.into_iter().find(|entry| entry.name == context.cluster);
    let Some(cluster) = cluster.and_then(|entry| entry.cluster) else {
        return Err(Error::config(format!("no cluster `{}`", context.cluster)));
    };

    let user_name = context.user.unwrap_or_default();
    let user = match kubeconfig.auth_infos.into_iter().find(|entry| entry.name == user_name) {
        Some(entry) => entry.auth_info.unwrap_or_default(),
        None if user_name.is_empty() => AuthInfo::default(),
        None => return Err(Error::config(format!("no user `{user_name}`"))),
    };
    Ok(Context { cluster_name: context.cluster, cluster, user_name, user, user_file: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "current-context: ''\n\
        clusters: [{name: lab, cluster: {server: 'https://first', certificate-authority: ca.crt}}]\n";
    const SECOND: &str = "current-context: lab\n\
        contexts: [{name: lab, context: {cluster: lab, user: me}}, {name: broken, context: {cluster: gone}}]\n\
        clusters: [{name: lab, cluster: {server: 'https://second'}}]\n\
        users: [{name: me, user: {tokenFile: token, exec: {command: aws}}}]\n";

    fn write_files(dir: &Path, contents: &[&[u8]]) -> Vec<PathBuf> {
        let write = |(index, content): (usize, &&[u8])| {
            let path = dir.join(index.to_string()).join("config");
            std::fs::create_dir(path.parent().unwrap()).unwrap();
            std::fs::write(&path, content).unwrap();
            path
        };
        contents.iter().enumerate().map(write).collect()
    }

    #[test]
    fn the_first_definition_wins_and_keeps_its_own_directory() {
        let dir = tempfile::tempdir().unwrap();
        let paths = write_files(dir.path(), &[FIRST.as_bytes(), b"", SECOND.as_bytes()]);
        let context = load(&paths, None).unwrap();
        assert_eq!(context.cluster.server.as_deref(), Some("https://first"));
        assert_eq!(Path::new(&context.cluster.certificate_authority.unwrap()), dir.path().join("0/ca.crt"));
        assert_eq!(Path::new(&context.user.token_file.unwrap()), dir.path().join("2/token"));
        assert_eq!(context.user.exec.unwrap().command.as_deref(), Some("aws"));
        assert_eq!(context.user_file.as_ref(), Some(&paths[2]));
    }

    #[test]
    fn names_what_a_context_lacks() {
        let error = |text: &str, context| {
            select(parse(text, Path::new("")).unwrap(), context).err().unwrap().to_string()
        };
        assert_eq!(error(SECOND, Some("prod")), "no context `prod`; its contexts are lab, broken");
        assert_eq!(error(SECOND, Some("broken")), "no cluster `gone`");
        assert_eq!(error(&SECOND.replace("name: me", "name: you"), None), "no user `me`");
        assert_eq!(error(FIRST, None), "no current-context; it has no contexts");
    }

    #[test]
    fn reads_files_saved_on_windows() {
        let text = format!("\u{feff}{}", SECOND.replace('\n', "\r\n"));
        let utf16: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let dir = tempfile::tempdir().unwrap();
        for path in write_files(dir.path(), &[text.as_bytes(), &utf16]) {
            assert_eq!(load(&[path], None).unwrap().cluster.server.as_deref(), Some("https://second"));
        }
    }

    #[test]
    fn a_parse_error_has_the_line_but_no_secret() {
        for text in [
            "users:\n- name: me\n  user: {token: [s3cret]}\n",
            "users:\n- name: me\n  user: {token: s3cret, a: }}\n",
        ] {
            let message = parse(text, Path::new("")).unwrap_err().to_string();
            assert!(message.starts_with("line 3") && !message.contains("s3cret"), "{message}");
        }
    }
}
