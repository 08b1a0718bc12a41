# What os-audit judges by.
#
# `for` names profiles: all if it is left out, `machines` for all but containers. Numbers of CIS and
# STIG are those that ComplianceAsCode's controls give rules for the same thing; a rule without one
# has no counterpart there, or asks for something else. What node-prep(1) sets on a node comes from
# node-prep and is not here, and no rule of a node contradicts it or takes away what a kubelet, a
# network of pods or their volumes need: noexec and nosuid below /var, strict filters of return
# paths, the modules sctp and udf.
version: 1
cis: CIS Ubuntu 24.04
stig: STIG
rules:

# Bits and owners.
- {id: passwd-access, severity: high, cis: "7.1.1", why: who may write it makes himself root, file: {path: /etc/passwd, mode: "0644", owner: root, group: root}}
- {id: passwd-backup-access, cis: "7.1.2", why: it is a copy of what it was, file: {path: /etc/passwd-, mode: "0644", owner: root, group: root}}
- {id: group-access, severity: high, cis: "7.1.3", why: who may write it joins any group, file: {path: /etc/group, mode: "0644", owner: root, group: root}}
- {id: group-backup-access, cis: "7.1.4", why: it is a copy of what it was, file: {path: /etc/group-, mode: "0644", owner: root, group: root}}
- {id: shadow-access, severity: high, cis: "7.1.5", why: hashes of passwords are guessed offline, file: {path: /etc/shadow, mode: "0640", owner: root, group: [shadow, root]}}
- {id: shadow-backup-access, severity: high, cis: "7.1.6", why: hashes of passwords are guessed offline, file: {path: /etc/shadow-, mode: "0640", owner: root, group: [shadow, root]}}
- {id: gshadow-access, severity: high, cis: "7.1.7", why: hashes of passwords are guessed offline, file: {path: /etc/gshadow, mode: "0640", owner: root, group: [shadow, root]}}
- {id: gshadow-backup-access, severity: high, cis: "7.1.8", why: hashes of passwords are guessed offline, file: {path: /etc/gshadow-, mode: "0640", owner: root, group: [shadow, root]}}
- {id: shells-access, cis: "7.1.9", why: it says which shells count as a login, file: {path: /etc/shells, mode: "0644", owner: root, group: root}}
- {id: opasswd-access, cis: "7.1.10", why: it holds old passwords, file: {path: [/etc/security/opasswd, /etc/security/opasswd.old], mode: "0600", owner: root, group: root}}
- {id: motd-access, severity: low, cis: "1.6.4", why: everybody who logs in reads it, file: {path: /etc/motd, mode: "0644", owner: root, group: root}}
- {id: issue-access, severity: low, cis: "1.6.5", why: everybody at the console reads it, file: {path: /etc/issue, mode: "0644", owner: root, group: root}}
- {id: issue-net-access, severity: low, cis: "1.6.6", why: everybody who connects reads it, file: {path: /etc/issue.net, mode: "0644", owner: root, group: root}}
- {id: crontab-access, for: machines, cis: "2.4.1.2", why: its commands run as root, file: {path: /etc/crontab, mode: "0600", owner: root, group: root}}
- {id: cron-hourly-access, for: machines, cis: "2.4.1.3", why: its commands run as root, file: {path: /etc/cron.hourly, mode: "0700", owner: root, group: root}}
- {id: cron-daily-access, for: machines, cis: "2.4.1.4", why: its commands run as root, file: {path: /etc/cron.daily, mode: "0700", owner: root, group: root}}
- {id: cron-weekly-access, for: machines, cis: "2.4.1.5", why: its commands run as root, file: {path: /etc/cron.weekly, mode: "0700", owner: root, group: root}}
- {id: cron-monthly-access, for: machines, cis: "2.4.1.6", why: its commands run as root, file: {path: /etc/cron.monthly, mode: "0700", owner: root, group: root}}
- {id: cron-d-access, for: machines, cis: "2.4.1.7", why: its commands run as root, file: {path: /etc/cron.d, mode: "0700", owner: root, group: root}}
- {id: cron-allow-access, for: machines, cis: "2.4.1.8", why: it says who may have commands run, file: {path: /etc/cron.allow, mode: "0640", owner: root, group: [crontab, root]}}
- {id: at-allow-access, for: machines, cis: "2.4.2.1", why: it says who may have commands run, file: {path: /etc/at.allow, mode: "0640", owner: root, group: [daemon, root]}}
- {id: cron-spool-access, for: machines, why: crontabs of users hold what they run and their secrets, file: {path: /var/spool/cron/crontabs/*, mode: "0600"}}
- {id: sshd-config-access, for: machines, cis: "5.1.1", why: who may write it lets himself in, file: {path: [/etc/ssh/sshd_config, /etc/ssh/sshd_config.d/*.conf], mode: "0600", owner: root, group: root}}
- {id: ssh-host-key-access, severity: high, cis: "5.1.2", why: who has the key is this host to everybody, file: {path: /etc/ssh/ssh_host_*_key, mode: "0640", owner: root, group: [root, ssh_keys], shared_with: ssh_keys}}
- {id: ssh-host-pub-access, severity: low, cis: "5.1.3", why: who may write it confuses whoever compares, file: {path: /etc/ssh/ssh_host_*_key.pub, mode: "0644", owner: root, group: root}}
- {id: authorized-keys-access, severity: high, why: who may write it lets himself in; the daemon ignores it then, file: {path: [/root/.ssh/authorized_keys, /home/*/.ssh/authorized_keys], mode: "0644"}}
- {id: ssh-folder-access, severity: high, why: private keys lie there, file: {path: [/root/.ssh, /home/*/.ssh], mode: "0700"}}
- {id: root-home-access, why: the administrator's files are nobody else's business, file: {path: /root, mode: "0700", owner: root, group: root}}
- {id: sudoers-access, for: machines, severity: high, why: who may write it becomes root, file: {path: [/etc/sudoers, /etc/sudoers.d/*], mode: "0440", owner: root, group: root}}
- {id: grub-access, for: machines, cis: "1.4.2", why: it holds the hash of the boot loader's password, file: {path: /boot/grub/grub.cfg, mode: "0600", owner: root, group: root}}
- {id: tmp-access, severity: high, why: everybody writes there and nobody takes away what is others', file: {path: [/tmp, /var/tmp], mode: "1777", owner: root, group: root}}
- {id: log-access, for: machines, stig: UBTU-22-232025, why: who may write there changes what happened, file: {path: /var/log, mode: "0775", owner: root}}
- {id: commands-access, severity: high, stig: UBTU-22-232010, why: who may write there replaces what root runs, file: {path: [/usr/bin, /usr/sbin, /usr/local/bin, /usr/local/sbin], mode: "0755", owner: root}}
- {id: libraries-access, severity: high, why: who may write there replaces what every program runs, file: {path: [/usr/lib, /etc/ld.so.conf, /etc/ld.so.conf.d], mode: "0755", owner: root, group: root}}
- {id: pam-access, severity: high, why: who may write there logs in as anybody, file: {path: [/etc/pam.d, /etc/pam.d/*], mode: "0755", owner: root, group: root}}
- {id: profile-access, severity: high, why: every shell of root's runs it too, file: {path: [/etc/profile, /etc/profile.d/*, /etc/bash.bashrc, /etc/environment], mode: "0755", owner: root, group: root}}
- {id: units-access, for: machines, severity: high, why: who may write a unit runs commands as root, file: {path: [/etc/systemd/system, /etc/systemd/system/*.service, /etc/systemd/system/*.timer], mode: "0755", owner: root, group: root}}
- {id: fstab-access, for: machines, why: it says what is mounted with which rights, file: {path: /etc/fstab, mode: "0644", owner: root, group: root}}
- {id: hosts-access, why: who may write it sends others elsewhere, file: {path: [/etc/hosts, /etc/nsswitch.conf], mode: "0644", owner: root, group: root}}
- {id: apt-auth-access, severity: high, why: it holds passwords of package repositories, file: {path: [/etc/apt/auth.conf, /etc/apt/auth.conf.d/*], mode: "0640", owner: root}}
- {id: apt-keys-access, severity: high, why: who may write there signs packages, file: {path: [/etc/apt/trusted.gpg, /etc/apt/trusted.gpg.d/*, /etc/apt/keyrings/*, /usr/share/keyrings/*], mode: "0644", owner: root, group: root}}
- {id: apt-sources-access, severity: high, why: who may write there installs packages, file: {path: [/etc/apt/sources.list, /etc/apt/sources.list.d, /etc/apt/sources.list.d/*], mode: "0755", owner: root, group: root}}
- {id: private-keys-access, severity: high, why: private keys of certificates lie there, file: {path: /etc/ssl/private, mode: "0710", owner: root, group: [ssl-cert, root]}}
- {id: kubelet-config-access, for: [kubernetes-node], severity: high, why: who may write it runs containers as root, file: {path: [/var/lib/kubelet/config.yaml, /etc/kubernetes/kubelet-config.yaml, /etc/kubernetes/kubelet/*], mode: "0644", owner: root, group: root}}
- {id: kubeconfig-access, for: [kubernetes-node], severity: critical, why: who reads it speaks for this node or for the administrators, file: {path: [/etc/kubernetes/*.conf, /etc/rancher/k3s/k3s.yaml, /etc/rancher/rke2/rke2.yaml], mode: "0600", owner: root, group: root}}
- {id: kube-folder-access, severity: critical, why: who reads it speaks for whoever it belongs to, file: {path: [/root/.kube/config, /home/*/.kube/config], mode: "0600"}}
- {id: kubernetes-key-access, for: [kubernetes-node], severity: critical, why: who reads it makes certificates for anybody, file: {path: [/etc/kubernetes/pki/*.key, /etc/kubernetes/pki/etcd/*.key, /var/lib/kubelet/pki/*.pem], mode: "0600", owner: root, group: root}}
- {id: manifest-access, for: [kubernetes-node], severity: high, why: the kubelet runs whatever lies there, file: {path: [/etc/kubernetes/manifests, /etc/kubernetes/manifests/*], mode: "0755", owner: root, group: root}}
- {id: etcd-data-access, for: [kubernetes-node], severity: critical, why: all secrets of the cluster are in it, file: {path: /var/lib/etcd, mode: "0700"}}
- {id: containerd-config-access, for: [kubernetes-node], severity: high, why: who may write it runs programs as root, file: {path: [/etc/containerd, /etc/containerd/config.toml], mode: "0755", owner: root, group: root}}

# What lies about.
- id: setuid-unknown
  severity: high
  cis: "7.1.13"
  why: it runs as somebody else, and is none of the programs distributions ship so
  fix: take the bit away with chmod u-s,g-s, or add the program to a rule of your own
  setuid: [at, bsd-write, chage, chfn, chsh, crontab, dbus-daemon-launch-helper, doas, dotlockfile, exim4, expiry,
    fusermount, fusermount3, gpasswd, locate, mlocate, mount, mount.cifs, mount.nfs, mtr-packet, newgidmap, newgrp,
    newuidmap, pam_extrausers_chkpwd, passwd, ping, ping6, pkexec, plocate, polkit-agent-helper-1, postdrop,
    postqueue, pppd, sg, snap-confine, ssh-agent, ssh-keysign, su, sudo, sudoedit, umount, unix_chkpwd, userhelper,
    utempter, wall, write, write.ul]
- {id: world-writable, severity: high, cis: "7.1.11", why: everybody may change it, search: world-writable}
- {id: sticky-missing, severity: high, cis: "7.1.11", stig: UBTU-22-232145, why: everybody may take away or replace what is others', search: unsticky}
- {id: unowned, cis: "7.1.12", why: it will belong to whoever gets the number next, fix: "chown it, or remove it", search: unowned}
- {id: preload-absent, severity: critical, why: every program loads what it names; intruders like it, fix: find out who wrote it, remediate: false, content: {path: /etc/ld.so.preload, is: absent}}
- {id: hosts-equiv-absent, severity: high, why: it lets in whoever comes from a host of that name, content: {path: /etc/hosts.equiv, is: absent}}
- {id: rhosts-absent, severity: high, cis: "7.2.10", why: it lets in whoever comes from a host of that name, content: {path: /home/*/.rhosts, is: absent}}
- {id: rhosts-root-absent, severity: high, cis: "7.2.10", why: it lets in whoever comes from a host of that name, content: {path: /root/.rhosts, is: absent}}

# Accounts.
- {id: only-root-is-zero, severity: critical, cis: "5.4.2.1", why: whoever has the number 0 is root, fix: give the account another number or remove it, accounts: only-root-is-zero}
- {id: only-root-group-is-zero, severity: high, cis: "5.4.2.3", why: whoever is in group 0 has root's files, fix: give the group another number, accounts: only-root-group-is-zero}
- {id: password-empty, severity: critical, cis: "7.2.2", stig: UBTU-22-611065, why: anybody gets in without a password, accounts: no-empty-password}
- {id: password-shadowed, severity: critical, cis: "7.2.1", why: everybody may read /etc/passwd, fix: pwconv, accounts: shadowed}
- {id: user-ids-unique, severity: high, cis: "7.2.5", stig: UBTU-22-411015, why: two names with one number are one user, fix: usermod -u, accounts: unique-ids}
- {id: group-ids-unique, cis: "7.2.6", why: two names with one number are one group, fix: groupmod -g, accounts: unique-group-ids}
- {id: user-names-unique, cis: "7.2.7", why: the second one is never found, fix: remove a line with vipw, accounts: unique-names}
- {id: group-names-unique, cis: "7.2.8", why: the second one is never found, fix: remove a line with vigr, accounts: unique-group-names}
- {id: groups-exist, cis: "7.2.3", why: whoever makes a group of that number gets the files, fix: groupadd -g, accounts: groups-exist}
- {id: shadow-group-empty, severity: high, cis: "7.2.4", why: its members read the hashes of all passwords, fix: gpasswd -d USER shadow, accounts: shadow-group-empty}
- {id: system-shell, cis: "5.4.2.7", why: nobody logs in as a service, fix: usermod -s /usr/sbin/nologin, accounts: system-without-shell}
- {id: homes-private, for: machines, cis: "7.2.9", why: others read what people keep there, accounts: homes-private}

# The SSH daemon. What nobody sets has the value compiled into its version.
- {id: sshd-root-login, for: [minimal], severity: high, cis: "5.1.20", why: nobody knows who it was that logged in as root, sshd: {keyword: PermitRootLogin, is: "no"}}
- {id: sshd-root-password, for: [kubernetes-node], severity: high, why: everybody knows root's name and tries passwords; ssh-fan logs in with a key, sshd: {keyword: PermitRootLogin, is: [prohibit-password, without-password, forced-commands-only, "no"]}}
- {id: sshd-passwords, for: machines, severity: high, why: passwords are guessed and keys are not, sshd: {keyword: PasswordAuthentication, is: "no"}}
- {id: sshd-keyboard, for: machines, severity: high, why: it asks for the same passwords under another name, sshd: {keyword: KbdInteractiveAuthentication, is: "no"}}
- {id: sshd-keys, for: machines, severity: high, why: without keys only passwords are left, sshd: {keyword: PubkeyAuthentication, is: "yes"}}
- {id: sshd-empty-passwords, for: machines, severity: critical, cis: "5.1.19", stig: UBTU-22-255025, why: anybody gets in where a password is empty, sshd: {keyword: PermitEmptyPasswords, is: "no"}}
- {id: sshd-environment, for: machines, cis: "5.1.21", stig: UBTU-22-255025, why: a user's own variables get around restrictions, sshd: {keyword: PermitUserEnvironment, is: "no"}}
- {id: sshd-host-based, for: machines, severity: high, cis: "5.1.10", why: one host that is broken into opens the others, sshd: {keyword: HostbasedAuthentication, is: "no"}}
- {id: sshd-rhosts, for: machines, cis: "5.1.11", why: it lets in whoever comes from a host of that name, sshd: {keyword: IgnoreRhosts, is: "yes"}}
- {id: sshd-strict-modes, for: machines, severity: high, why: keys that others may write are no keys, sshd: {keyword: StrictModes, is: "yes"}}
- {id: sshd-x11, for: machines, stig: UBTU-22-255040, why: the server reaches the screen of whoever logs in, sshd: {keyword: X11Forwarding, is: "no"}}
- {id: sshd-pam, for: machines, cis: "5.1.22", stig: UBTU-22-255065, why: limits of sessions and accounts are PAM's, sshd: {keyword: UsePAM, is: "yes"}}
- {id: sshd-tries, for: machines, cis: "5.1.16", why: every connection is a chance to guess, sshd: {keyword: MaxAuthTries, max: 4}}
- {id: sshd-sessions, for: machines, severity: low, cis: "5.1.17", why: one connection could take all the machine has, sshd: {keyword: MaxSessions, max: 10}}
- {id: sshd-grace, for: machines, cis: "5.1.13", why: connections that never log in take the places of others, sshd: {keyword: LoginGraceTime, min: 1, max: 60}}
- {id: sshd-alive, for: machines, severity: low, cis: "5.1.7", why: connections whose other end is gone stay open, sshd: {keyword: ClientAliveInterval, min: 1, max: 900, set: "60"}}
- {id: sshd-alive-count, for: machines, severity: low, cis: "5.1.7", why: connections whose other end is gone stay open, sshd: {keyword: ClientAliveCountMax, min: 1, max: 10, set: "3"}}
- {id: sshd-log, for: machines, cis: "5.1.14", why: it has to say who logged in, sshd: {keyword: LogLevel, is: [INFO, VERBOSE]}}
- {id: sshd-gssapi, for: machines, severity: low, cis: "5.1.9", why: what is not used is one thing less to break, sshd: {keyword: GSSAPIAuthentication, is: "no"}}
- {id: sshd-ciphers, for: machines, severity: high, cis: "5.1.6", why: who listens reads along one day, fix: take the weak ones out of Ciphers, sshd: {keyword: Ciphers, without: [3des-cbc, aes128-cbc, aes192-cbc, aes256-cbc, arcfour, arcfour128, arcfour256, blowfish-cbc, cast128-cbc, rijndael-cbc@lysator.liu.se]}}
- {id: sshd-macs, for: machines, severity: high, cis: "5.1.15", why: who is in between changes what passes, fix: take the weak ones out of MACs, sshd: {keyword: MACs, without: [hmac-md5, hmac-md5-96, hmac-ripemd160, hmac-sha1-96, hmac-md5-etm@openssh.com, hmac-md5-96-etm@openssh.com, hmac-sha1-96-etm@openssh.com]}}
- {id: sshd-key-exchange, for: machines, severity: high, cis: "5.1.12", why: who listens reads along one day, fix: take the weak ones out of KexAlgorithms, sshd: {keyword: KexAlgorithms, without: [diffie-hellman-group1-sha1, diffie-hellman-group14-sha1, diffie-hellman-group-exchange-sha1]}}

# Kernel parameters: what wins after a boot, after `sysctl --system` and after a start of ufw.
- {id: sysctl-aslr, for: machines, severity: high, cis: "1.5.1", stig: UBTU-22-213020, why: attacks need to know where things lie in memory, sysctl: {key: kernel.randomize_va_space, is: "2", default: "2"}}
- {id: sysctl-ptrace, for: machines, cis: "1.5.2", why: a process reads the secrets of others of its user, sysctl: {key: kernel.yama.ptrace_scope, min: 1, max: 3, set: "1"}}
- {id: sysctl-suid-dumpable, for: machines, cis: "1.5.3", why: memory of privileged programs ends up in files, sysctl: {key: fs.suid_dumpable, is: "0", default: "0"}}
- {id: sysctl-dmesg, for: machines, severity: low, stig: UBTU-22-213010, why: the kernel's messages hold its addresses, sysctl: {key: kernel.dmesg_restrict, is: "1"}}
- {id: sysctl-kptr, for: machines, severity: low, why: attacks on the kernel need its addresses, sysctl: {key: kernel.kptr_restrict, min: 1, max: 2, set: "1"}}
- {id: sysctl-perf, for: machines, severity: low, why: counters of the processor tell about others, sysctl: {key: kernel.perf_event_paranoid, min: 2, default: "2"}}
- {id: sysctl-bpf, for: [minimal], why: it was the way into many kernels, sysctl: {key: kernel.unprivileged_bpf_disabled, min: 1, set: "2"}}
- {id: sysctl-mmap, for: machines, why: faults of the kernel at address 0 become ways in, sysctl: {key: vm.mmap_min_addr, min: 4096, set: "65536", default: "65536"}}
- {id: sysctl-hardlinks, for: machines, why: privileged programs follow links that others made, sysctl: {key: fs.protected_hardlinks, is: "1"}}
- {id: sysctl-symlinks, for: machines, why: privileged programs follow links that others made, sysctl: {key: fs.protected_symlinks, is: "1"}}
- {id: sysctl-fifos, for: machines, severity: low, why: privileged programs write into what others put there, sysctl: {key: fs.protected_fifos, min: 1, max: 2, set: "1"}}
- {id: sysctl-regular, for: machines, severity: low, why: privileged programs write into what others put there, sysctl: {key: fs.protected_regular, min: 1, max: 2, set: "1"}}
- {id: sysctl-send-redirects, for: machines, cis: "3.3.2", why: it tells others another way to hosts behind it, sysctl: {key: net.ipv4.conf.all.send_redirects, is: "0"}}
- {id: sysctl-send-redirects-default, for: machines, cis: "3.3.2", why: new interfaces begin with it, sysctl: {key: net.ipv4.conf.default.send_redirects, is: "0"}}
- {id: sysctl-bogus-errors, for: machines, severity: low, cis: "3.3.3", why: broken answers fill the log, sysctl: {key: net.ipv4.icmp_ignore_bogus_error_responses, is: "1", default: "1"}}
- {id: sysctl-broadcasts, for: machines, severity: low, cis: "3.3.4", why: one question makes a whole network answer a victim, sysctl: {key: net.ipv4.icmp_echo_ignore_broadcasts, is: "1", default: "1"}}
- {id: sysctl-redirects, for: machines, cis: "3.3.5", why: anybody on the network changes its routes, sysctl: {key: net.ipv4.conf.all.accept_redirects, is: "0"}}
- {id: sysctl-redirects-default, for: machines, cis: "3.3.5", why: new interfaces begin with it, sysctl: {key: net.ipv4.conf.default.accept_redirects, is: "0"}}
- {id: sysctl-redirects6, for: machines, cis: "3.3.5", why: anybody on the network changes its routes, sysctl: {key: net.ipv6.conf.all.accept_redirects, is: "0"}}
- {id: sysctl-redirects6-default, for: machines, cis: "3.3.5", why: new interfaces begin with it, sysctl: {key: net.ipv6.conf.default.accept_redirects, is: "0"}}
- {id: sysctl-secure-redirects, for: machines, severity: low, cis: "3.3.6", why: a gateway that is broken into changes its routes, sysctl: {key: net.ipv4.conf.all.secure_redirects, is: "0"}}
- {id: sysctl-secure-redirects-default, for: machines, severity: low, cis: "3.3.6", why: new interfaces begin with it, sysctl: {key: net.ipv4.conf.default.secure_redirects, is: "0"}}
- {id: sysctl-return-path, for: [minimal], cis: "3.3.7", why: packets come from addresses that are not there, sysctl: {key: net.ipv4.conf.all.rp_filter, min: 1, max: 2, set: "1"}}
- {id: sysctl-martians, for: [minimal], severity: low, cis: "3.3.9", why: nobody hears of packets from impossible addresses, sysctl: {key: net.ipv4.conf.all.log_martians, is: "1"}}
- {id: sysctl-source-route, for: machines, cis: "3.3.8", why: a packet finds its way around firewalls, sysctl: {key: net.ipv4.conf.all.accept_source_route, is: "0"}}
- {id: sysctl-source-route-default, for: machines, cis: "3.3.8", why: new interfaces begin with it, sysctl: {key: net.ipv4.conf.default.accept_source_route, is: "0"}}
- {id: sysctl-source-route6, for: machines, cis: "3.3.8", why: a packet finds its way around firewalls, sysctl: {key: net.ipv6.conf.all.accept_source_route, max: 0, default: "0"}}
- {id: sysctl-source-route6-default, for: machines, cis: "3.3.8", why: new interfaces begin with it, sysctl: {key: net.ipv6.conf.default.accept_source_route, max: 0, default: "0"}}
- {id: sysctl-syncookies, for: machines, cis: "3.3.10", stig: UBTU-22-253010, why: half-open connections keep others out, sysctl: {key: net.ipv4.tcp_syncookies, is: ["1", "2"], default: "1"}}

# Modules that are loaded for whoever brings such a disk or packet.
- {id: module-cramfs, for: machines, severity: low, cis: "1.1.1.1", why: a file system nobody uses, module: cramfs}
- {id: module-freevxfs, for: machines, severity: low, cis: "1.1.1.2", why: a file system nobody uses, module: freevxfs}
- {id: module-hfs, for: machines, severity: low, cis: "1.1.1.3", why: a file system nobody uses, module: hfs}
- {id: module-hfsplus, for: machines, severity: low, cis: "1.1.1.4", why: a file system nobody uses, module: hfsplus}
- {id: module-jffs2, for: machines, severity: low, cis: "1.1.1.5", why: a file system nobody uses, module: jffs2}
- {id: module-udf, for: [minimal], severity: low, cis: "1.1.1.8", why: a file system nobody uses, remediate_unless: /etc/waagent.conf, fix: "Azure provisions a machine from a UDF disk: disable the module after the first boot", module: udf}
- {id: module-usb-storage, for: machines, cis: "1.1.1.9", stig: UBTU-22-291010, why: a stick in the machine carries data away, module: usb-storage}
- {id: module-dccp, for: machines, cis: "3.2.1", why: a protocol nobody uses that was the way into kernels, module: dccp}
- {id: module-tipc, for: machines, cis: "3.2.2", why: a protocol nobody uses that was the way into kernels, module: tipc}
- {id: module-rds, for: machines, cis: "3.2.3", why: a protocol nobody uses that was the way into kernels, module: rds}
- {id: module-sctp, for: [minimal], cis: "3.2.4", why: a protocol nobody uses that was the way into kernels, module: sctp}

# Mounts.
- {id: mount-tmp, for: machines, severity: low, warn_only: true, cis: "1.1.2.1.1", why: who fills it fills the whole system, fix: "systemctl enable tmp.mount, or a partition", mount: {path: /tmp}}
- {id: mount-tmp-nodev, for: machines, cis: "1.1.2.1.2", why: devices there reach disks, mount: {path: /tmp, options: nodev}}
- {id: mount-tmp-nosuid, for: machines, cis: "1.1.2.1.3", why: programs there become root, mount: {path: /tmp, options: nosuid}}
- {id: mount-tmp-noexec, for: [minimal], cis: "1.1.2.1.4", why: intruders start their programs there, mount: {path: /tmp, options: noexec}}
- {id: mount-shm-nodev, for: machines, cis: "1.1.2.2.2", why: devices there reach disks, mount: {path: /dev/shm, options: nodev}}
- {id: mount-shm-nosuid, for: machines, cis: "1.1.2.2.3", why: programs there become root, mount: {path: /dev/shm, options: nosuid}}
- {id: mount-shm-noexec, for: [minimal], cis: "1.1.2.2.4", why: intruders start their programs there, mount: {path: /dev/shm, options: noexec}}
- {id: mount-home-nodev, for: machines, cis: "1.1.2.3.2", why: devices there reach disks, mount: {path: /home, options: nodev}}
- {id: mount-home-nosuid, for: machines, cis: "1.1.2.3.3", why: programs there become root, mount: {path: /home, options: nosuid}}
- {id: mount-var, for: machines, severity: low, warn_only: true, cis: "1.1.2.4.1", why: images and logs that fill it fill the whole system, fix: give it a partition, mount: {path: /var}}
- {id: mount-var-nosuid, for: [minimal], cis: "1.1.2.4.3", why: programs there become root, mount: {path: /var, options: nosuid}}
- {id: mount-var-tmp-nodev, for: machines, cis: "1.1.2.5.2", why: devices there reach disks, mount: {path: /var/tmp, options: nodev}}
- {id: mount-var-tmp-nosuid, for: machines, cis: "1.1.2.5.3", why: programs there become root, mount: {path: /var/tmp, options: nosuid}}
- {id: mount-log-nodev, for: machines, cis: "1.1.2.6.2", why: devices there reach disks, mount: {path: /var/log, options: nodev}}
- {id: mount-log-nosuid, for: machines, cis: "1.1.2.6.3", why: programs there become root, mount: {path: /var/log, options: nosuid}}
- {id: mount-log-noexec, for: machines, cis: "1.1.2.6.4", why: nobody starts a log, mount: {path: /var/log, options: noexec}}
- {id: swap-none, for: [kubernetes-node], severity: high, remediate: false, why: a kubelet refuses to start with swap unless it is told otherwise, fix: "`node-prep apply`", ref: node-prep(1), needs: /etc/fstab, words: {path: /etc/fstab, lacks: swap}}

# Services that listen for others, or run for nobody.
- {id: service-autofs, for: machines, cis: "2.1.1", why: whoever brings a disk has it mounted, service: {names: autofs.service, is: "off"}}
- {id: service-avahi, for: machines, cis: "2.1.2", why: it tells the network what runs here, service: {names: [avahi-daemon.service, avahi-daemon.socket], is: "off"}}
- {id: service-dhcp, for: machines, cis: "2.1.3", why: it hands out addresses to others, service: {names: [isc-dhcp-server.service, dhcpd.service, kea-dhcp4-server.service], is: "off"}}
- {id: service-dns, for: machines, cis: "2.1.4", why: it answers whoever asks, service: {names: [named.service, bind9.service], is: "off"}}
- {id: service-dnsmasq, for: machines, cis: "2.1.5", why: it answers whoever asks, service: {names: dnsmasq.service, is: "off"}}
- {id: service-ftp, for: machines, severity: high, cis: "2.1.6", why: passwords go over the network as text, service: {names: [vsftpd.service, proftpd.service, pure-ftpd.service], is: "off"}}
- {id: service-ldap, for: machines, cis: "2.1.7", why: it is a server for others, service: {names: slapd.service, is: "off"}}
- {id: service-mail, for: machines, cis: "2.1.8", why: it is a server for others, service: {names: [dovecot.service, cyrus-imapd.service], is: "off"}}
- {id: service-nfs, for: machines, cis: "2.1.9", why: it gives files to others, service: {names: [nfs-server.service, nfs-kernel-server.service], is: "off"}}
- {id: service-nis, for: machines, severity: high, cis: "2.1.10", why: it gives hashes of passwords to whoever asks, service: {names: ypserv.service, is: "off"}}
- {id: service-cups, for: machines, cis: "2.1.11", why: nobody prints here, service: {names: [cups.service, cups.socket, cups-browsed.service], is: "off"}}
- {id: service-rpcbind, for: [minimal], cis: "2.1.12", why: it tells the network what runs here, service: {names: [rpcbind.service, rpcbind.socket], is: "off"}}
- {id: service-rsync, for: machines, cis: "2.1.13", why: it gives files to others, service: {names: [rsync.service, rsyncd.service], is: "off"}}
- {id: service-samba, for: machines, cis: "2.1.14", why: it gives files to others, service: {names: [smbd.service, smb.service], is: "off"}}
- {id: service-tftp, for: machines, cis: "2.1.16", why: it gives files to whoever asks, service: {names: [tftpd-hpa.service, atftpd.service, tftp.socket], is: "off"}}
- {id: service-proxy, for: machines, cis: "2.1.17", why: others hide behind it, service: {names: squid.service, is: "off"}}
- {id: service-web, for: [minimal], cis: "2.1.18", why: it is a server for others, service: {names: [apache2.service, httpd.service, nginx.service], is: "off"}}
- {id: service-xinetd, for: machines, cis: "2.1.19", why: it starts programs for whoever connects, service: {names: [xinetd.service, inetd.service, openbsd-inetd.service], is: "off"}}
- {id: service-bluetooth, for: machines, cis: "3.1.3", why: whoever is near reaches it, service: {names: bluetooth.service, is: "off"}}
- {id: service-apport, for: machines, severity: low, cis: "1.5.5", why: it sends memory of programs away, service: {names: apport.service, is: "off"}}
- {id: service-debug-shell, for: machines, severity: critical, why: it is a shell of root's without a password, service: {names: debug-shell.service, is: "off"}}
- {id: service-telnet, for: machines, severity: critical, why: passwords go over the network as text, service: {names: [telnet.socket, inetutils-telnetd.service], is: "off"}}
- {id: ctrl-alt-del, for: machines, severity: low, stig: UBTU-22-211015, why: three keys at the console restart the machine, service: {names: ctrl-alt-del.target, is: masked}}
- {id: clock-kept, for: machines, severity: high, cis: "2.3.1.1", why: "certificates, leases and logs go by the clock", fix: install chrony, service: {names: [chrony.service, chronyd.service, systemd-timesyncd.service, ntp.service, ntpd.service, ntpsec.service, openntpd.service, ntpd-rs.service], is: "on"}}
- {id: firewall-on, for: machines, warn_only: true, why: whatever listens is reached by all, fix: "`node-prep apply` opens what a node needs in the one you enable", service: {names: [nftables.service, ufw.service, firewalld.service, netfilter-persistent.service], is: "on"}}

# Packages.
- {id: package-telnetd, severity: high, stig: UBTU-22-215035, why: passwords go over the network as text, fix: remove it, package: {names: [telnetd, telnetd-ssl, inetutils-telnetd, telnet-server], is: absent}}
- {id: package-rsh-server, severity: high, stig: UBTU-22-215030, why: it believes whoever says who he is, fix: remove it, package: {names: [rsh-server, rsh-redone-server, inetutils-inetd], is: absent}}
- {id: package-rsh, cis: "2.2.2", why: passwords go over the network as text, fix: remove it, package: {names: [rsh-client, rsh-redone-client, rsh], is: absent}}
- {id: package-nis, cis: "2.2.1", why: hashes of passwords go over the network, fix: remove it, package: {names: [nis, yp-tools, ypbind, ypserv], is: absent}}
- {id: package-talk, severity: low, cis: "2.2.3", why: nobody uses it, fix: remove it, package: {names: [talk, talkd, inetutils-talk, talk-server], is: absent}}
- {id: package-telnet, severity: low, cis: "2.2.4", why: passwords go over the network as text, fix: remove it, package: {names: [telnet, telnet-ssl, inetutils-telnet], is: absent}}
- {id: package-ftp, severity: low, cis: "2.2.6", why: passwords go over the network as text, fix: remove it, package: {names: [ftp, tnftp, inetutils-ftp], is: absent}}
- {id: package-prelink, severity: low, cis: "1.5.4", why: programs no longer are what their packages say, fix: remove it, package: {names: prelink, is: absent}}
- {id: package-xserver, for: machines, severity: low, cis: "2.1.20", why: a server has no screen, fix: remove it, package: {names: [xserver-xorg, xserver-xorg-core, xorg-x11-server-Xorg, xorg-x11-server, gdm, gdm3, lightdm], is: absent}}
- {id: package-apparmor, for: machines, warn_only: true, cis: "1.3.1.1", stig: UBTU-22-431010, why: containers and services have no other bounds, fix: install apparmor, needs: /etc/apt, package: {names: apparmor, is: present}}
- {id: container-sshd, for: [container], severity: high, why: a container is entered through its runtime, fix: leave it out of the image, package: {names: [openssh-server, dropbear, dropbear-bin], is: absent}}
- {id: container-sudo, for: [container], why: who gets in becomes root, fix: leave it out of the image, package: {names: [sudo, doas], is: absent}}
- {id: container-compiler, for: [container], severity: low, warn_only: true, why: intruders build their tools with it, fix: build in another stage, package: {names: [gcc, g++, gcc-c++, make, build-base], is: absent}}

# Where packages come from, and whether they still come.
- {id: release-supported, severity: critical, why: faults of a release that has ended stay, fix: upgrade to the next release, release: true}
- {id: apt-security, severity: high, cis: "1.2.1.2", why: security updates come from a suite of their own, fix: add the suite to apt's sources, sources: security}
- {id: apt-trusted, severity: critical, why: packages are installed that nobody signed, fix: take the option out and name the key with signed-by, sources: trusted}
- {id: apt-readable, severity: high, why: with a line it does not understand apt reads no source at all, fix: mend the line, sources: readable}
- {id: apt-one-release, severity: high, why: an upgrade takes half of another release, fix: name the release that is installed, sources: one-release}
- {id: apt-signed, severity: critical, stig: UBTU-22-214010, why: packages are installed that nobody signed, needs: /etc/apt, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Get::AllowUnauthenticated", is: ["false", "0", "no"], default: "false"}}
- {id: apt-insecure, severity: critical, why: lists of packages are believed that nobody signed, needs: /etc/apt, setting: {file: /etc/apt/apt.conf, form: apt, key: "Acquire::AllowInsecureRepositories", is: ["false", "0", "no"], default: "false"}}
- {id: dnf-signed, severity: critical, remediate: false, why: packages are installed that nobody signed, fix: "set gpgcheck=1 and name the key with gpgkey", words: {path: [/etc/dnf/dnf.conf, /etc/yum.conf, /etc/yum.repos.d/*.repo, /etc/zypp/repos.d/*.repo], lacks: ["0", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"], with: gpgcheck}}
- {id: upgrades-lists, for: machines, why: without new lists nothing is upgraded, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Periodic::Update-Package-Lists", min: 1, default: "0"}}
- {id: upgrades-on, for: machines, why: it is installed and does nothing, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Periodic::Unattended-Upgrade", min: 1, default: "0"}}
- {id: upgrades-no-reboot, for: [kubernetes-node], severity: high, why: a node has to be drained before it boots, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "Unattended-Upgrade::Automatic-Reboot", is: ["false", "0", "no"], default: "false"}}

# Settings of logins, logs and memory images.
- {id: login-hash, severity: high, cis: "5.4.1.4", why: old hashes are guessed quickly, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: ENCRYPT_METHOD, is: [YESCRYPT, SHA512], default: DES}}
- {id: login-umask, for: [minimal], cis: "5.4.3.3", why: new files are everybody's to read, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: UMASK, is: ["027", "077"], default: "022"}}
- {id: login-warning, for: machines, severity: low, cis: "5.4.1.3", why: passwords end without a word, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: PASS_WARN_AGE, min: 7}}
- {id: login-expiry, for: [minimal], warn_only: true, remediate: false, severity: low, cis: "5.4.1.1", why: a password that got out is good for ever, fix: "set PASS_MAX_DAYS, and `chage -M -1` for accounts that log in by key alone: an expired password shuts them out too", needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: PASS_MAX_DAYS, min: 1, max: 365}}
- {id: login-homes, for: machines, why: new homes are everybody's to read, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: HOME_MODE, is: ["0750", "0700"]}}
- {id: password-length, for: [minimal], cis: "5.3.3.2.2", why: short passwords are guessed, needs: /etc/security/pwquality.conf, setting: {file: /etc/security/pwquality.conf, key: minlen, min: 14, default: "8"}}
- {id: core-dumps, for: machines, cis: "1.5.3", why: memory of programs holds their secrets, needs: /usr/lib/systemd/systemd-coredump, setting: {file: /etc/systemd/coredump.conf, section: Coredump, key: Storage, is: none, default: external}}
- {id: journal-kept, for: machines, cis: "6.1.2.4", why: what happened before a crash is gone after the boot, needs: /usr/lib/systemd/systemd-journald, setting: {file: /etc/systemd/journald.conf, section: Journal, key: Storage, is: persistent, default: auto}}
- {id: journal-compressed, for: machines, severity: low, cis: "6.1.2.3", why: logs fill the disk sooner, needs: /usr/lib/systemd/systemd-journald, setting: {file: /etc/systemd/journald.conf, section: Journal, key: Compress, is: "yes", default: "yes"}}
- {id: pam-nullok, severity: high, cis: "5.3.3.4.1", stig: UBTU-22-611060, why: an empty password gets in, remediate_unless: /etc/authselect/authselect.conf, fix: "`authselect enable-feature without-nullok`", words: {path: [/etc/pam.d/common-auth, /etc/pam.d/system-auth, /etc/pam.d/password-auth], lacks: nullok, with: pam_unix.so}}
- {id: sudo-password, for: machines, warn_only: true, cis: "5.2.4", stig: UBTU-22-432010, why: who has the user has root, fix: "take NOPASSWD out, unless a machine logs in there", words: {path: [/etc/sudoers, /etc/sudoers.d/*], lacks: NOPASSWD}}
- {id: sudo-authenticate, for: machines, severity: high, cis: "5.2.5", why: who has the user has root, fix: take !authenticate out, remediate: false, words: {path: [/etc/sudoers, /etc/sudoers.d/*], lacks: "!authenticate"}}
- {id: cron-allow, for: machines, severity: low, cis: "2.4.1.8", why: everybody has commands run while nobody looks, needs: /usr/bin/crontab, content: {path: /etc/cron.allow, is: present}}
- {id: at-allow, for: machines, severity: low, cis: "2.4.2.1", why: everybody has commands run while nobody looks, needs: /usr/bin/at, content: {path: /etc/at.allow, is: present}}

# What must not be copied to many machines.
- {id: machine-id-empty, images: true, severity: high, why: machines with one identity take each other's addresses and logs, content: {path: /etc/machine-id, is: empty}}
- {id: host-keys-absent, images: true, severity: critical, remediate: false, why: every machine of the image could be any other, fix: "remove them, and have `ssh-keygen -A` run before the daemon starts", content: {path: /etc/ssh/ssh_host_*_key, is: absent}}
- {id: random-seed-absent, images: true, why: machines begin with the same random numbers, content: {path: /var/lib/systemd/random-seed, is: absent}}
