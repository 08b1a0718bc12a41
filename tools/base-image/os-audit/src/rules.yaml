# The built-in rules of os-audit.
#
# `for` lists the profiles: all if omitted, `machines` for all but containers. CIS and STIG numbers come
# from the matching ComplianceAsCode rules; a rule without a number has no match there. The settings of
# node-prep(1) are checked by node-prep's own rules. No rule for a node contradicts those, or removes what
# the kubelet, the pod network or volumes need: hence no noexec or nosuid below /var, no strict reverse
# path filtering, and the modules sctp and udf stay.
version: 1
cis: CIS Ubuntu 24.04
stig: STIG
rules:

# Permissions and owners.
- {id: passwd-access, severity: high, cis: "7.1.1", why: write access to it gives root, file: {path: /etc/passwd, mode: "0644", owner: root, group: root}}
- {id: passwd-backup-access, cis: "7.1.2", why: it is a backup copy of the account database, file: {path: /etc/passwd-, mode: "0644", owner: root, group: root}}
- {id: group-access, severity: high, cis: "7.1.3", why: write access to it gives membership in any group, file: {path: /etc/group, mode: "0644", owner: root, group: root}}
- {id: group-backup-access, cis: "7.1.4", why: it is a backup copy of the account database, file: {path: /etc/group-, mode: "0644", owner: root, group: root}}
- {id: shadow-access, severity: high, cis: "7.1.5", why: password hashes can be cracked offline, file: {path: /etc/shadow, mode: "0640", owner: root, group: [shadow, root]}}
- {id: shadow-backup-access, severity: high, cis: "7.1.6", why: password hashes can be cracked offline, file: {path: /etc/shadow-, mode: "0640", owner: root, group: [shadow, root]}}
- {id: gshadow-access, severity: high, cis: "7.1.7", why: password hashes can be cracked offline, file: {path: /etc/gshadow, mode: "0640", owner: root, group: [shadow, root]}}
- {id: gshadow-backup-access, severity: high, cis: "7.1.8", why: password hashes can be cracked offline, file: {path: /etc/gshadow-, mode: "0640", owner: root, group: [shadow, root]}}
- {id: shells-access, cis: "7.1.9", why: it lists the valid login shells, file: {path: /etc/shells, mode: "0644", owner: root, group: root}}
- {id: opasswd-access, cis: "7.1.10", why: it holds the hashes of old passwords, file: {path: [/etc/security/opasswd, /etc/security/opasswd.old], mode: "0600", owner: root, group: root}}
- {id: motd-access, severity: low, cis: "1.6.4", why: it is shown after every login, file: {path: /etc/motd, mode: "0644", owner: root, group: root}}
- {id: issue-access, severity: low, cis: "1.6.5", why: it is shown at the console, file: {path: /etc/issue, mode: "0644", owner: root, group: root}}
- {id: issue-net-access, severity: low, cis: "1.6.6", why: it is shown to every remote client, file: {path: /etc/issue.net, mode: "0644", owner: root, group: root}}
- {id: crontab-access, for: machines, cis: "2.4.1.2", why: its commands run as root, file: {path: /etc/crontab, mode: "0600", owner: root, group: root}}
- {id: cron-hourly-access, for: machines, cis: "2.4.1.3", why: its commands run as root, file: {path: /etc/cron.hourly, mode: "0700", owner: root, group: root}}
- {id: cron-daily-access, for: machines, cis: "2.4.1.4", why: its commands run as root, file: {path: /etc/cron.daily, mode: "0700", owner: root, group: root}}
- {id: cron-weekly-access, for: machines, cis: "2.4.1.5", why: its commands run as root, file: {path: /etc/cron.weekly, mode: "0700", owner: root, group: root}}
- {id: cron-monthly-access, for: machines, cis: "2.4.1.6", why: its commands run as root, file: {path: /etc/cron.monthly, mode: "0700", owner: root, group: root}}
- {id: cron-d-access, for: machines, cis: "2.4.1.7", why: its commands run as root, file: {path: /etc/cron.d, mode: "0700", owner: root, group: root}}
- {id: cron-periodic-access, for: machines, why: its commands run as root, file: {path: [/etc/periodic, /etc/periodic/*, /etc/crontabs], mode: "0755", owner: root, group: root}}
- {id: cron-allow-access, for: machines, cis: "2.4.1.8", why: it lists the users who may schedule jobs, file: {path: /etc/cron.allow, mode: "0640", owner: root, group: [crontab, root]}}
- {id: at-allow-access, for: machines, cis: "2.4.2.1", why: it lists the users who may schedule jobs, file: {path: /etc/at.allow, mode: "0640", owner: root, group: [daemon, root]}}
- {id: cron-spool-access, for: machines, why: users' crontabs can contain secrets, file: {path: [/var/spool/cron/crontabs/*, /var/spool/cron/*], skip: directories, mode: "0600"}}
- {id: sshd-config-access, for: machines, cis: "5.1.1", why: write access to it allows any login, file: {path: [/etc/ssh/sshd_config, /etc/ssh/sshd_config.d/*.conf], mode: "0600", owner: root, group: root}}
- {id: ssh-host-key-access, severity: high, cis: "5.1.2", why: the key allows impersonating this host, file: {path: /etc/ssh/*_key, mode: "0640", owner: root, group: [root, ssh_keys], shared_with: ssh_keys}}
- {id: ssh-host-pub-access, severity: low, cis: "5.1.3", why: a replaced public key defeats fingerprint checks, file: {path: /etc/ssh/*.pub, mode: "0644", owner: root, group: root}}
- {id: authorized-keys-access, severity: high, why: write access to it allows a login; sshd ignores such a file, file: {path: [/root/.ssh/authorized_keys, /home/*/.ssh/authorized_keys, ~/.ssh/authorized_keys], mode: "0644"}}
- {id: ssh-folder-access, severity: high, why: it holds private keys, file: {path: [/root/.ssh, /home/*/.ssh, ~/.ssh], mode: "0700"}}
- {id: root-home-access, why: root's home directory can hold secrets, file: {path: /root, mode: "0700", owner: root, group: root}}
- {id: sudoers-access, for: machines, severity: high, why: write access to it gives root, file: {path: [/etc/sudoers, /etc/sudoers.d/*], mode: "0440", owner: root, group: root}}
- {id: doas-access, for: machines, severity: high, why: write access to it gives root, file: {path: [/etc/doas.conf, /etc/doas.d/*], mode: "0644", owner: root}}
- {id: grub-access, for: machines, cis: "1.4.2", why: it holds the hash of the boot loader's password, file: {path: [/boot/grub/grub.cfg, /boot/grub2/grub.cfg, /boot/grub2/user.cfg], mode: "0600", owner: root, group: root}}
- {id: tmp-access, severity: high, why: all users write there and must not delete each other's files, file: {path: [/tmp, /var/tmp], mode: "1777", owner: root, group: root}}
- {id: log-access, for: machines, stig: UBTU-22-232025, why: write access allows tampering with logs, file: {path: /var/log, mode: "0775", owner: root}}
- {id: commands-access, severity: high, stig: UBTU-22-232010, why: write access allows replacing programs that root runs, file: {path: [/usr/bin, /usr/sbin, /bin, /sbin, /usr/local/bin, /usr/local/sbin], mode: "0755", owner: root}}
- {id: libraries-access, severity: high, why: write access allows replacing shared libraries, file: {path: [/usr/lib, /usr/lib64, /lib, /etc/ld.so.conf, /etc/ld.so.conf.d], mode: "0755", owner: root, group: root}}
- {id: pam-access, severity: high, why: write access allows a login as any user, file: {path: [/etc/pam.d, /etc/pam.d/*], mode: "0755", owner: root, group: root}}
- {id: profile-access, severity: high, why: root's shells run it, file: {path: [/etc/profile, /etc/profile.d/*, /etc/bash.bashrc, /etc/bashrc, /etc/environment], mode: "0755", owner: root, group: root}}
- {id: units-access, for: machines, severity: high, why: write access to a unit allows running commands as root, file: {path: [/etc/systemd/system, /etc/systemd/system/*.service, /etc/systemd/system/*.timer], mode: "0755", owner: root, group: root}}
- {id: init-scripts-access, for: machines, severity: high, why: init runs them as root, file: {path: [/etc/inittab, /etc/init.d, /etc/init.d/*, /etc/conf.d, /etc/conf.d/*], mode: "0755", owner: root}}
- {id: fstab-access, for: machines, why: it sets the mount options, file: {path: /etc/fstab, mode: "0644", owner: root, group: root}}
- {id: hosts-access, why: write access allows redirecting host names, file: {path: [/etc/hosts, /etc/nsswitch.conf], mode: "0644", owner: root, group: root}}
- {id: apt-auth-access, severity: high, why: it holds passwords of package repositories, file: {path: [/etc/apt/auth.conf, /etc/apt/auth.conf.d/*], mode: "0640", owner: root}}
- {id: apt-keys-access, severity: high, why: write access allows trusting any package signer, file: {path: [/etc/apt/trusted.gpg, /etc/apt/trusted.gpg.d/*, /etc/apt/keyrings/*, /usr/share/keyrings/*], mode: "0644", owner: root, group: root}}
- {id: apt-sources-access, severity: high, why: write access allows installing any package, file: {path: [/etc/apt/sources.list, /etc/apt/sources.list.d, /etc/apt/sources.list.d/*], mode: "0755", owner: root, group: root}}
- {id: dnf-sources-access, severity: high, why: write access allows installing any package, file: {path: [/etc/dnf/dnf.conf, /etc/yum.repos.d, /etc/yum.repos.d/*, /etc/pki/rpm-gpg/*], mode: "0755", owner: root, group: root}}
- {id: apk-sources-access, severity: high, why: write access allows installing any package, file: {path: [/etc/apk/repositories, /etc/apk/keys, /etc/apk/keys/*], mode: "0755", owner: root, group: root}}
- {id: private-keys-access, severity: high, why: it holds the private keys of certificates, file: {path: /etc/ssl/private, skip: empty-directories, mode: "0710", owner: root, group: [ssl-cert, root]}}
- {id: kubelet-config-access, for: [kubernetes-node], severity: high, why: write access allows running containers as root, file: {path: [/var/lib/kubelet/config.yaml, /etc/kubernetes/kubelet-config.yaml, /etc/kubernetes/kubelet/*], mode: "0644", owner: root, group: root}}
- {id: kubeconfig-access, for: [kubernetes-node], severity: critical, why: it holds the credentials of the node or of administrators, file: {path: [/etc/kubernetes/*.conf, /etc/rancher/k3s/k3s.yaml, /etc/rancher/rke2/rke2.yaml], mode: "0600", owner: root, group: root}}
- {id: kube-folder-access, severity: critical, why: it holds its owner's cluster credentials, file: {path: [/root/.kube/config, /home/*/.kube/config, ~/.kube/config], mode: "0600"}}
- {id: kubernetes-key-access, for: [kubernetes-node], severity: critical, why: these keys allow impersonating cluster components and users, file: {path: [/etc/kubernetes/pki/*.key, /etc/kubernetes/pki/etcd/*.key, /var/lib/kubelet/pki/*.pem], mode: "0600", owner: root, group: root}}
- {id: manifest-access, for: [kubernetes-node], severity: high, why: the kubelet runs every manifest in it, file: {path: [/etc/kubernetes/manifests, /etc/kubernetes/manifests/*], mode: "0755", owner: root, group: root}}
- {id: etcd-data-access, for: [kubernetes-node], severity: critical, why: it holds all Secrets of the cluster, file: {path: /var/lib/etcd, mode: "0700"}}
- {id: containerd-config-access, for: [kubernetes-node], severity: high, why: write access allows running programs as root, file: {path: [/etc/containerd, /etc/containerd/config.toml], mode: "0755", owner: root, group: root}}

# Dangerous files.
- id: setuid-unknown
  severity: high
  cis: "7.1.13"
  why: it is setuid or setgid, and not known to be packaged that way
  fix: remove the bit with chmod u-s,g-s, or allow the program in a rule of your own
  setuid:
    packaged: [Xorg.wrap, abuild-sudo, at, bbsuid, bsd-write, chage, chfn, chsh, cockpit-session, crontab,
      dbus-daemon-launch-helper, dma, dma-mbox-create, dmcrypt-get-device, doas, dotlockfile, exim4, expiry,
      fusermount, fusermount3, gpasswd, grub2-set-bootflag, krb5_child, ksu.mit, ldap_child, locate, lockfile,
      lxc-user-nic, mlocate, mount, mount.cifs, mount.ecryptfs_private, mount.nfs, mtr-packet, mutt_dotlock,
      newgidmap, newgrp, newuidmap, ntfs-3g, pam-tmpdir-helper, pam_extrausers_chkpwd, pam_timestamp_check, passwd,
      ping, ping6, pkexec, plocate, polkit-agent-helper-1, postdrop, postqueue, pppd, procmail, proxy_child,
      selinux_child, sg, snap-confine, ssh-agent, ssh-keysign, staprun, su, sudo, sudoedit, umount, unix_chkpwd,
      userhelper, usernetctl, utempter, vmware-user-suid-wrapper, wall, write, write.ul]
- {id: world-writable, severity: high, cis: "7.1.11", why: any user can change it, search: world-writable}
- {id: sticky-missing, severity: high, cis: "7.1.11", stig: UBTU-22-232145, why: any user can delete or replace other users' files, search: unsticky}
- {id: unowned, cis: "7.1.12", why: the next account with this ID will own it, fix: "chown it, or remove it", search: unowned}
- {id: preload-absent, severity: critical, why: every program loads the libraries it names; rootkits use it, fix: find out who wrote it, remediate: false, content: {path: /etc/ld.so.preload, is: absent}}
- {id: hosts-equiv-absent, severity: high, why: it allows logins by host name alone, content: {path: [/etc/hosts.equiv, /etc/ssh/shosts.equiv], is: absent}}
- {id: rhosts-absent, severity: high, cis: "7.2.10", why: it allows logins by host name alone, content: {path: [/home/*/.rhosts, /home/*/.shosts, /home/.rhosts, ~/.rhosts, ~/.shosts], is: absent}}
- {id: rhosts-root-absent, severity: high, cis: "7.2.10", why: it allows logins by host name alone, content: {path: [/root/.rhosts, /root/.shosts], is: absent}}

# Accounts.
- {id: only-root-is-zero, severity: critical, cis: "5.4.2.1", why: any account with UID 0 is root, fix: give the account another UID or remove it, accounts: only-root-is-zero}
- {id: only-root-group-is-zero, severity: high, cis: "5.4.2.3", why: any group with GID 0 can access root's files, fix: give the group another GID, accounts: only-root-group-is-zero}
- {id: password-empty, severity: critical, cis: "7.2.2", stig: UBTU-22-611065, why: it allows a login without a password, accounts: no-empty-password}
- {id: password-shadowed, severity: critical, cis: "7.2.1", why: /etc/passwd is world-readable, fix: pwconv, accounts: shadowed}
- {id: user-ids-unique, severity: high, cis: "7.2.5", stig: UBTU-22-411015, why: accounts with the same UID are the same user, fix: usermod -u, accounts: unique-ids}
- {id: group-ids-unique, cis: "7.2.6", why: groups with the same GID are the same group, fix: groupmod -g, accounts: unique-group-ids}
- {id: user-names-unique, cis: "7.2.7", why: only the first entry of a name is used, fix: remove a line with vipw, accounts: unique-names}
- {id: group-names-unique, cis: "7.2.8", why: only the first entry of a name is used, fix: remove a line with vigr, accounts: unique-group-names}
- {id: groups-exist, cis: "7.2.3", why: the next group with this GID gets access to the files, fix: groupadd -g, accounts: groups-exist}
- {id: shadow-group-empty, severity: high, cis: "7.2.4", why: its members can read all password hashes, fix: gpasswd -d USER shadow, accounts: shadow-group-empty}
- {id: system-shell, cis: "5.4.2.7", why: service accounts need no login shell, fix: usermod -s /usr/sbin/nologin, accounts: system-without-shell}
- {id: homes-private, for: machines, cis: "7.2.9", why: other users can read the home directory, accounts: homes-private}

# The SSH daemon. An unset keyword has the default of the installed version.
- {id: sshd-root-login, for: [minimal], severity: high, cis: "5.1.20", why: a root login cannot be traced to a person, sshd: {keyword: PermitRootLogin, is: "no"}}
- {id: sshd-root-password, for: [kubernetes-node], severity: high, why: root is the first target of password guessing; ssh-fan logs in with a key, sshd: {keyword: PermitRootLogin, is: [prohibit-password, without-password, forced-commands-only, "no"]}}
- {id: sshd-passwords, for: machines, severity: high, why: passwords can be guessed, sshd: {keyword: PasswordAuthentication, is: "no"}}
- {id: sshd-keyboard, for: machines, severity: high, why: keyboard-interactive authentication also accepts passwords, sshd: {keyword: KbdInteractiveAuthentication, is: "no"}}
- {id: sshd-keys, for: machines, severity: high, why: without public keys only passwords remain, sshd: {keyword: PubkeyAuthentication, is: "yes"}}
- {id: sshd-empty-passwords, for: machines, severity: critical, cis: "5.1.19", stig: UBTU-22-255025, why: it allows a login to accounts with an empty password, sshd: {keyword: PermitEmptyPasswords, is: "no"}}
- {id: sshd-environment, for: machines, cis: "5.1.21", stig: UBTU-22-255025, why: environment variables can bypass restrictions, sshd: {keyword: PermitUserEnvironment, is: "no"}}
- {id: sshd-host-based, for: machines, severity: high, cis: "5.1.10", why: one compromised host gives access to the others, sshd: {keyword: HostbasedAuthentication, is: "no"}}
- {id: sshd-rhosts, for: machines, cis: "5.1.11", why: it allows logins by host name alone, sshd: {keyword: IgnoreRhosts, is: "yes"}}
- {id: sshd-strict-modes, for: machines, severity: high, why: sshd must reject key files that other users can write, sshd: {keyword: StrictModes, is: "yes"}}
- {id: sshd-x11, for: machines, stig: UBTU-22-255040, why: the server gets access to the client's display, sshd: {keyword: X11Forwarding, is: "no"}}
- {id: sshd-pam, for: machines, cis: "5.1.22", stig: UBTU-22-255065, why: PAM enforces account and session limits, sshd: {keyword: UsePAM, is: "yes"}}
- {id: sshd-tries, for: machines, cis: "5.1.16", why: it limits the guesses per connection, sshd: {keyword: MaxAuthTries, max: 4}}
- {id: sshd-sessions, for: machines, severity: low, cis: "5.1.17", why: one connection could exhaust the machine's resources, sshd: {keyword: MaxSessions, max: 10}}
- {id: sshd-grace, for: machines, cis: "5.1.13", why: unauthenticated connections use up the connection slots, sshd: {keyword: LoginGraceTime, min: 1, max: 60}}
- {id: sshd-alive, for: machines, severity: low, cis: "5.1.7", why: dead connections stay open, sshd: {keyword: ClientAliveInterval, min: 1, max: 900, set: "60"}}
- {id: sshd-alive-count, for: machines, severity: low, cis: "5.1.7", why: dead connections stay open, sshd: {keyword: ClientAliveCountMax, min: 1, max: 10, set: "3"}}
- {id: sshd-log, for: machines, cis: "5.1.14", why: logins must be logged, sshd: {keyword: LogLevel, is: [INFO, VERBOSE]}}
- {id: sshd-gssapi, for: machines, severity: low, cis: "5.1.9", why: an unused authentication method adds attack surface, sshd: {keyword: GSSAPIAuthentication, is: "no"}}
- {id: sshd-ciphers, for: machines, severity: high, cis: "5.1.6", why: weak algorithms allow decrypting recorded sessions, fix: remove the weak algorithms from Ciphers, sshd: {keyword: Ciphers, without: [3des-cbc, aes128-cbc, aes192-cbc, aes256-cbc, arcfour, arcfour128, arcfour256, blowfish-cbc, cast128-cbc, rijndael-cbc@lysator.liu.se]}}
- {id: sshd-macs, for: machines, severity: high, cis: "5.1.15", why: weak MACs allow tampering with a session, fix: remove the weak algorithms from MACs, sshd: {keyword: MACs, without: [hmac-md5, hmac-md5-96, hmac-ripemd160, hmac-sha1-96, hmac-md5-etm@openssh.com, hmac-md5-96-etm@openssh.com, hmac-sha1-96-etm@openssh.com]}}
- {id: sshd-key-exchange, for: machines, severity: high, cis: "5.1.12", why: weak algorithms allow decrypting recorded sessions, fix: remove the weak algorithms from KexAlgorithms, sshd: {keyword: KexAlgorithms, without: [diffie-hellman-group1-sha1, diffie-hellman-group14-sha1, diffie-hellman-group-exchange-sha1]}}

# Kernel parameters: the value in effect after a boot, `sysctl --system` or a start of ufw.
- {id: sysctl-aslr, for: machines, severity: high, cis: "1.5.1", stig: UBTU-22-213020, why: address space randomization makes exploits harder, sysctl: {key: kernel.randomize_va_space, is: "2", default: "2"}}
- {id: sysctl-ptrace, for: machines, cis: "1.5.2", why: a process can read the memory of the same user's other processes, sysctl: {key: kernel.yama.ptrace_scope, min: 1, max: 3, set: "1"}}
- {id: sysctl-suid-dumpable, for: machines, cis: "1.5.3", why: core dumps of setuid programs can leak secrets, sysctl: {key: fs.suid_dumpable, is: "0", default: "0"}}
- {id: sysctl-dmesg, for: machines, severity: low, stig: UBTU-22-213010, why: the kernel log reveals kernel addresses, sysctl: {key: kernel.dmesg_restrict, is: "1"}}
- {id: sysctl-kptr, for: machines, severity: low, why: kernel addresses help exploits, sysctl: {key: kernel.kptr_restrict, min: 1, max: 2, set: "1"}}
- {id: sysctl-perf, for: machines, severity: low, why: performance counters leak data of other processes, sysctl: {key: kernel.perf_event_paranoid, min: 2, default: "2"}}
- {id: sysctl-bpf, for: [minimal], why: unprivileged BPF is a frequent source of kernel exploits, sysctl: {key: kernel.unprivileged_bpf_disabled, min: 1, set: "2"}}
- {id: sysctl-mmap, for: machines, why: mapping low addresses makes kernel null dereferences exploitable, sysctl: {key: vm.mmap_min_addr, min: 4096, set: "65536", default: "65536"}}
- {id: sysctl-hardlinks, for: machines, why: privileged programs can be tricked by other users' links, sysctl: {key: fs.protected_hardlinks, is: "1"}}
- {id: sysctl-symlinks, for: machines, why: privileged programs can be tricked by other users' links, sysctl: {key: fs.protected_symlinks, is: "1"}}
- {id: sysctl-fifos, for: machines, severity: low, why: privileged programs can be tricked into writing to other users' files, sysctl: {key: fs.protected_fifos, min: 1, max: 2, set: "1"}}
- {id: sysctl-regular, for: machines, severity: low, why: privileged programs can be tricked into writing to other users' files, sysctl: {key: fs.protected_regular, min: 1, max: 2, set: "1"}}
- {id: sysctl-send-redirects, for: machines, cis: "3.3.2", why: only routers need to send ICMP redirects, sysctl: {key: net.ipv4.conf.all.send_redirects, is: "0"}}
- {id: sysctl-send-redirects-default, for: machines, cis: "3.3.2", why: it is the default for new interfaces, sysctl: {key: net.ipv4.conf.default.send_redirects, is: "0"}}
- {id: sysctl-bogus-errors, for: machines, severity: low, cis: "3.3.3", why: bogus ICMP errors fill the log, sysctl: {key: net.ipv4.icmp_ignore_bogus_error_responses, is: "1", default: "1"}}
- {id: sysctl-broadcasts, for: machines, severity: low, cis: "3.3.4", why: replies to broadcast pings amplify attacks, sysctl: {key: net.ipv4.icmp_echo_ignore_broadcasts, is: "1", default: "1"}}
- {id: sysctl-redirects, for: machines, cis: "3.3.5", why: ICMP redirects let any neighbour change routes, sysctl: {key: net.ipv4.conf.all.accept_redirects, is: "0"}}
- {id: sysctl-redirects-default, for: machines, cis: "3.3.5", why: it is the default for new interfaces, sysctl: {key: net.ipv4.conf.default.accept_redirects, is: "0"}}
- {id: sysctl-redirects6, for: machines, cis: "3.3.5", why: ICMP redirects let any neighbour change routes, sysctl: {key: net.ipv6.conf.all.accept_redirects, is: "0"}}
- {id: sysctl-redirects6-default, for: machines, cis: "3.3.5", why: it is the default for new interfaces, sysctl: {key: net.ipv6.conf.default.accept_redirects, is: "0"}}
- {id: sysctl-secure-redirects, for: machines, severity: low, cis: "3.3.6", why: a compromised gateway can change routes, sysctl: {key: net.ipv4.conf.all.secure_redirects, is: "0"}}
- {id: sysctl-secure-redirects-default, for: machines, severity: low, cis: "3.3.6", why: it is the default for new interfaces, sysctl: {key: net.ipv4.conf.default.secure_redirects, is: "0"}}
- {id: sysctl-return-path, for: [minimal], cis: "3.3.7", why: reverse path filtering drops spoofed packets, sysctl: {key: net.ipv4.conf.all.rp_filter, min: 1, max: 2, set: "1"}}
- {id: sysctl-martians, for: [minimal], severity: low, cis: "3.3.9", why: packets with impossible addresses go unnoticed, sysctl: {key: net.ipv4.conf.all.log_martians, is: "1"}}
- {id: sysctl-source-route, for: machines, cis: "3.3.8", why: source routing can bypass firewalls, sysctl: {key: net.ipv4.conf.all.accept_source_route, is: "0", default: "0"}}
- {id: sysctl-source-route-default, for: machines, cis: "3.3.8", why: it is the default for new interfaces, sysctl: {key: net.ipv4.conf.default.accept_source_route, is: "0"}}
- {id: sysctl-source-route6, for: machines, cis: "3.3.8", why: source routing can bypass firewalls, sysctl: {key: net.ipv6.conf.all.accept_source_route, max: 0, default: "0"}}
- {id: sysctl-source-route6-default, for: machines, cis: "3.3.8", why: it is the default for new interfaces, sysctl: {key: net.ipv6.conf.default.accept_source_route, max: 0, default: "0"}}
- {id: sysctl-syncookies, for: machines, cis: "3.3.10", stig: UBTU-22-253010, why: a SYN flood can block new connections, sysctl: {key: net.ipv4.tcp_syncookies, is: ["1", "2"], default: "1"}}

# Kernel modules that a disk or a packet loads on demand.
- {id: module-cramfs, for: machines, severity: low, cis: "1.1.1.1", why: a rarely used file system adds attack surface, module: cramfs}
- {id: module-freevxfs, for: machines, severity: low, cis: "1.1.1.2", why: a rarely used file system adds attack surface, module: freevxfs}
- {id: module-hfs, for: machines, severity: low, cis: "1.1.1.3", why: a rarely used file system adds attack surface, module: hfs}
- {id: module-hfsplus, for: machines, severity: low, cis: "1.1.1.4", why: a rarely used file system adds attack surface, module: hfsplus}
- {id: module-jffs2, for: machines, severity: low, cis: "1.1.1.5", why: a rarely used file system adds attack surface, module: jffs2}
- {id: module-udf, for: [minimal], severity: low, cis: "1.1.1.8", why: a rarely used file system adds attack surface, remediate_unless: /etc/waagent.conf, fix: "Azure provisions a machine from a UDF disk: disable the module after the first boot", module: udf}
- {id: module-usb-storage, for: machines, cis: "1.1.1.9", stig: UBTU-22-291010, why: data can be copied to a USB drive, module: usb-storage}
- {id: module-dccp, for: machines, cis: "3.2.1", why: a rarely used protocol with a history of kernel exploits, module: dccp}
- {id: module-tipc, for: machines, cis: "3.2.2", why: a rarely used protocol with a history of kernel exploits, module: tipc}
- {id: module-rds, for: machines, cis: "3.2.3", why: a rarely used protocol with a history of kernel exploits, module: rds}
- {id: module-sctp, for: [minimal], cis: "3.2.4", why: a rarely used protocol with a history of kernel exploits, module: sctp}

# Mounts.
- {id: mount-tmp, for: machines, severity: low, warn_only: true, cis: "1.1.2.1.1", why: a full /tmp would fill the root file system, fix: "systemctl enable tmp.mount, or a partition", mount: {path: /tmp}}
- {id: mount-tmp-nodev, for: machines, cis: "1.1.2.1.2", why: device files there could give access to disks, fix: add nodev to the options in /etc/fstab or in a drop-in of tmp.mount, mount: {path: /tmp, options: nodev}}
- {id: mount-tmp-nosuid, for: machines, cis: "1.1.2.1.3", why: setuid programs there could give root, fix: add nosuid to the options in /etc/fstab or in a drop-in of tmp.mount, mount: {path: /tmp, options: nosuid}}
- {id: mount-tmp-noexec, for: [minimal], cis: "1.1.2.1.4", why: attackers run their programs from there, fix: add noexec to the options in /etc/fstab or in a drop-in of tmp.mount, mount: {path: /tmp, options: noexec}}
- {id: mount-shm-nodev, for: machines, cis: "1.1.2.2.2", why: device files there could give access to disks, mount: {path: /dev/shm, options: nodev}}
- {id: mount-shm-nosuid, for: machines, cis: "1.1.2.2.3", why: setuid programs there could give root, mount: {path: /dev/shm, options: nosuid}}
- {id: mount-shm-noexec, for: [minimal], cis: "1.1.2.2.4", why: attackers run their programs from there, mount: {path: /dev/shm, options: noexec}}
- {id: mount-home-nodev, for: machines, cis: "1.1.2.3.2", why: device files there could give access to disks, mount: {path: /home, options: nodev}}
- {id: mount-home-nosuid, for: machines, cis: "1.1.2.3.3", why: setuid programs there could give root, mount: {path: /home, options: nosuid}}
- {id: mount-var, for: machines, severity: low, warn_only: true, cis: "1.1.2.4.1", why: images and logs would fill the root file system, fix: give it a partition, mount: {path: /var}}
- {id: mount-var-nosuid, for: [minimal], cis: "1.1.2.4.3", why: setuid programs there could give root, mount: {path: /var, options: nosuid}}
- {id: mount-var-tmp-nodev, for: machines, cis: "1.1.2.5.2", why: device files there could give access to disks, mount: {path: /var/tmp, options: nodev}}
- {id: mount-var-tmp-nosuid, for: machines, cis: "1.1.2.5.3", why: setuid programs there could give root, mount: {path: /var/tmp, options: nosuid}}
- {id: mount-log-nodev, for: machines, cis: "1.1.2.6.2", why: device files there could give access to disks, mount: {path: /var/log, options: nodev}}
- {id: mount-log-nosuid, for: machines, cis: "1.1.2.6.3", why: setuid programs there could give root, mount: {path: /var/log, options: nosuid}}
- {id: mount-log-noexec, for: machines, cis: "1.1.2.6.4", why: logs are never executed, mount: {path: /var/log, options: noexec}}
- {id: swap-none, for: [kubernetes-node], severity: high, remediate: false, why: by default the kubelet does not start with swap, fix: "`node-prep apply`", ref: node-prep(1), needs: /etc/fstab, words: {path: /etc/fstab, lacks: swap}}

# Services.
- {id: service-autofs, for: machines, cis: "2.1.1", why: it mounts any attached disk, service: {names: autofs.service, is: "off"}}
- {id: service-avahi, for: machines, cis: "2.1.2", why: it advertises this machine's services, service: {names: [avahi-daemon.service, avahi-daemon.socket], is: "off"}}
- {id: service-dhcp, for: machines, cis: "2.1.3", why: an unneeded DHCP server adds attack surface, service: {names: [isc-dhcp-server.service, dhcpd.service, kea-dhcp4-server.service, kea-dhcp4.service], is: "off"}}
- {id: service-dns, for: machines, cis: "2.1.4", why: an unneeded DNS server adds attack surface, service: {names: [named.service, bind9.service], is: "off"}}
- {id: service-dnsmasq, for: machines, cis: "2.1.5", why: an unneeded DNS server adds attack surface, service: {names: dnsmasq.service, is: "off"}}
- {id: service-ftp, for: machines, severity: high, cis: "2.1.6", why: it sends passwords in clear text, service: {names: [vsftpd.service, proftpd.service, pure-ftpd.service], is: "off"}}
- {id: service-ldap, for: machines, cis: "2.1.7", why: an unneeded network service adds attack surface, service: {names: slapd.service, is: "off"}}
- {id: service-mail, for: machines, cis: "2.1.8", why: an unneeded network service adds attack surface, service: {names: [dovecot.service, cyrus-imapd.service], is: "off"}}
- {id: service-nfs, for: machines, cis: "2.1.9", why: an unneeded file server adds attack surface, service: {names: [nfs-server.service, nfs-kernel-server.service, nfs.service], is: "off"}}
- {id: service-nis, for: machines, severity: high, cis: "2.1.10", why: it serves password hashes without authentication, service: {names: ypserv.service, is: "off"}}
- {id: service-cups, for: machines, cis: "2.1.11", why: an unneeded print server adds attack surface, service: {names: [cups.service, cups.socket, cups-browsed.service, cupsd.service], is: "off"}}
- {id: service-rpcbind, for: [minimal], cis: "2.1.12", why: it advertises this machine's services, service: {names: [rpcbind.service, rpcbind.socket], is: "off"}}
- {id: service-rsync, for: machines, cis: "2.1.13", why: an unneeded file server adds attack surface, service: {names: [rsync.service, rsyncd.service, rsyncd.socket], is: "off"}}
- {id: service-samba, for: machines, cis: "2.1.14", why: an unneeded file server adds attack surface, service: {names: [smbd.service, smb.service, samba.service], is: "off"}}
- {id: service-tftp, for: machines, cis: "2.1.16", why: it serves files without authentication, service: {names: [tftpd-hpa.service, atftpd.service, tftp.socket, tftp.service, in.tftpd.service], is: "off"}}
- {id: service-proxy, for: machines, cis: "2.1.17", why: an open proxy can relay attacks, service: {names: squid.service, is: "off"}}
- {id: service-web, for: [minimal], cis: "2.1.18", why: an unneeded network service adds attack surface, service: {names: [apache2.service, httpd.service, nginx.service], is: "off"}}
- {id: service-xinetd, for: machines, cis: "2.1.19", why: it starts programs for incoming connections, service: {names: [xinetd.service, inetd.service, openbsd-inetd.service], is: "off"}}
- {id: service-bluetooth, for: machines, cis: "3.1.3", why: nearby devices can connect, service: {names: bluetooth.service, is: "off"}}
- {id: service-apport, for: machines, severity: low, cis: "1.5.5", why: it uploads crash dumps, service: {names: apport.service, is: "off"}}
- {id: service-debug-shell, for: machines, severity: critical, why: it is a root shell without a password, service: {names: debug-shell.service, is: "off"}}
- {id: service-telnet, for: machines, severity: critical, why: it sends passwords in clear text, service: {names: [telnet.socket, inetutils-telnetd.service, telnetd.service], is: "off"}}
- {id: ctrl-alt-del, for: machines, severity: low, stig: UBTU-22-211015, why: Ctrl-Alt-Del at the console reboots the machine, service: {names: ctrl-alt-del.target, is: masked}}
- {id: clock-kept, for: machines, severity: high, cis: "2.3.1.1", why: "certificates, leases and logs need the correct time", fix: install chrony, service: {names: [chrony.service, chronyd.service, systemd-timesyncd.service, ntp.service, ntpd.service, ntpsec.service, openntpd.service, ntpd-rs.service], is: "on"}}
- {id: firewall-on, for: machines, warn_only: true, why: without a firewall every listening port is reachable, fix: "`node-prep apply` opens what a node needs in the one you enable", service: {names: [nftables.service, ufw.service, firewalld.service, netfilter-persistent.service, iptables.service], is: "on"}}

# Packages.
- {id: package-telnetd, severity: high, stig: UBTU-22-215035, why: it sends passwords in clear text, fix: remove it, package: {names: [telnetd, telnetd-ssl, inetutils-telnetd, telnet-server], is: absent}}
- {id: package-rsh-server, severity: high, stig: UBTU-22-215030, why: it trusts the user name that the client claims, fix: remove it, package: {names: [rsh-server, rsh-redone-server, inetutils-inetd], is: absent}}
- {id: package-rsh, cis: "2.2.2", why: it sends passwords in clear text, fix: remove it, package: {names: [rsh-client, rsh-redone-client, rsh], is: absent}}
- {id: package-nis, cis: "2.2.1", why: it sends password hashes over the network, fix: remove it, package: {names: [nis, yp-tools, ypbind, ypserv], is: absent}}
- {id: package-talk, severity: low, cis: "2.2.3", why: it is obsolete and unencrypted, fix: remove it, package: {names: [talk, talkd, inetutils-talk, talk-server], is: absent}}
- {id: package-telnet, severity: low, cis: "2.2.4", why: it sends passwords in clear text, fix: remove it, package: {names: [telnet, telnet-ssl, inetutils-telnet], is: absent}}
- {id: package-ftp, severity: low, cis: "2.2.6", why: it sends passwords in clear text, fix: remove it, package: {names: [ftp, tnftp, inetutils-ftp], is: absent}}
- {id: package-prelink, severity: low, cis: "1.5.4", why: it modifies programs and so defeats integrity checks, fix: remove it, package: {names: prelink, is: absent}}
- {id: package-xserver, for: machines, severity: low, cis: "2.1.20", why: a server needs no graphical display, fix: remove it, package: {names: [xserver-xorg, xserver-xorg-core, xorg-x11-server-Xorg, xorg-x11-server, gdm, gdm3, lightdm], is: absent}}
- {id: package-apparmor, for: machines, warn_only: true, cis: "1.3.1.1", stig: UBTU-22-431010, why: without it containers and services are not confined, fix: install apparmor, needs: /etc/apt, package: {names: apparmor, is: present}}
- {id: container-sshd, for: [container], severity: high, why: the container runtime already gives shell access, fix: leave it out of the image, package: {names: [openssh-server, openssh-server-pam, openssh-server-krb5, dropbear, dropbear-bin], is: absent}}
- {id: container-sudo, for: [container], why: it lets an attacker become root, fix: leave it out of the image, package: {names: [sudo, sudo-ldap, sudo-rs, doas, opendoas], is: absent}}
- {id: container-compiler, for: [container], severity: low, warn_only: true, why: attackers can compile their tools with it, fix: build in another stage, package: {names: [gcc, g++, gcc-c++, make, build-base], is: absent}}

# Package sources and updates.
- {id: release-supported, severity: critical, why: a release past its end of life gets no security fixes, fix: upgrade to the next release, release: true}
- {id: apt-security, severity: high, cis: "1.2.1.2", why: security updates come from a separate suite, fix: add the suite to apt's sources, sources: security}
- {id: apt-trusted, severity: critical, why: it allows unsigned packages, fix: remove the option and name the key with signed-by, sources: trusted}
- {id: apt-readable, severity: high, why: one malformed line makes apt reject all sources, fix: correct the line, sources: readable}
- {id: apt-one-release, severity: high, why: an upgrade would mix two releases, fix: name the release that is installed, sources: one-release}
- {id: apt-signed, severity: critical, stig: UBTU-22-214010, why: it allows unsigned packages, needs: /etc/apt, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Get::AllowUnauthenticated", is: ["false", "0", "no"], default: "false"}}
- {id: apt-insecure, severity: critical, why: it allows unsigned package lists, needs: /etc/apt, setting: {file: /etc/apt/apt.conf, form: apt, key: "Acquire::AllowInsecureRepositories", is: ["false", "0", "no"], default: "false"}}
- {id: dnf-signed, severity: critical, why: it allows unsigned packages, fix: "set gpgcheck=1 and name the key with gpgkey", sources: rpm-signed}
- {id: dnf-signed-default, severity: high, remediate: false, why: a repository that is added later would allow unsigned packages, fix: "set gpgcheck=1 in [main]", needs: /etc/dnf/dnf.conf, setting: {file: /etc/dnf/dnf.conf, section: main, key: gpgcheck, is: ["1", "true"], default: "0"}}
- {id: apk-signed, severity: critical, remediate: false, why: it allows unsigned packages, fix: remove allow-untrusted and add the key to /etc/apk/keys, words: {path: /etc/apk/config, lacks: allow-untrusted}}
- {id: apk-one-release, severity: high, why: an upgrade would mix two releases, fix: "name the release that is installed, or tag the repository", sources: apk-one-release}
- {id: upgrades-lists, for: machines, why: upgrades need current package lists, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Periodic::Update-Package-Lists", min: 1, default: "0"}}
- {id: upgrades-on, for: machines, why: unattended-upgrades is installed but disabled, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Periodic::Unattended-Upgrade", min: 1, default: "0"}}
- {id: upgrades-periodic, for: machines, why: it switches all periodic jobs of apt off, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "APT::Periodic::Enable", min: 1, default: "1"}}
- {id: upgrades-no-reboot, for: [kubernetes-node], severity: high, why: a node must be drained before it reboots, needs: /usr/bin/unattended-upgrade, setting: {file: /etc/apt/apt.conf, form: apt, key: "Unattended-Upgrade::Automatic-Reboot", is: ["false", "0", "no"], default: "false"}}

# Settings of logins, logs and core dumps.
- {id: login-hash, severity: high, cis: "5.4.1.4", why: old hash algorithms are quick to crack, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: ENCRYPT_METHOD, is: [YESCRYPT, SHA512], default: DES}}
- {id: login-umask, for: [minimal], cis: "5.4.3.3", why: new files are world-readable, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: UMASK, is: ["027", "077"], default: "022"}}
- {id: login-warning, for: machines, severity: low, cis: "5.4.1.3", why: passwords expire without a warning, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: PASS_WARN_AGE, min: 7}}
- {id: login-expiry, for: [minimal], warn_only: true, remediate: false, severity: low, cis: "5.4.1.1", why: a leaked password stays valid for ever, fix: "set PASS_MAX_DAYS, and `chage -M -1` for accounts that log in by key alone: an expired password shuts them out too", needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: PASS_MAX_DAYS, min: 1, max: 365}}
- {id: login-homes, for: machines, why: new home directories are world-readable, needs: /etc/login.defs, setting: {file: /etc/login.defs, form: words, key: HOME_MODE, is: ["0750", "0700"]}}
- {id: password-length, for: [minimal], cis: "5.3.3.2.2", why: short passwords can be guessed, fix: "require pam_pwquality.so in the password stack, without a lower minlen argument", setting: {file: /etc/security/pwquality.conf, key: minlen, min: 14, default: "8"}}
- {id: password-quality-enforced, for: [minimal], why: weak passwords only get a warning, fix: "require pam_pwquality.so in the password stack, without enforcing=0", setting: {file: /etc/security/pwquality.conf, key: enforcing, min: 1, default: "1"}}
- {id: core-dumps, for: machines, cis: "1.5.3", why: core dumps can contain secrets, needs: /usr/lib/systemd/systemd-coredump, setting: {file: /etc/systemd/coredump.conf, section: Coredump, key: Storage, is: none, default: external}}
- {id: journal-kept, for: machines, cis: "6.1.2.4", why: a volatile journal is lost at reboot, needs: /usr/lib/systemd/systemd-journald, setting: {file: /etc/systemd/journald.conf, section: Journal, key: Storage, is: persistent, default: auto}}
- {id: journal-compressed, for: machines, severity: low, cis: "6.1.2.3", why: logs fill the disk sooner, needs: /usr/lib/systemd/systemd-journald, setting: {file: /etc/systemd/journald.conf, section: Journal, key: Compress, is: "yes", default: "yes"}}
- {id: pam-nullok, severity: high, cis: "5.3.3.4.1", stig: UBTU-22-611060, why: it accepts empty passwords, remediate_unless: /etc/authselect/authselect.conf, fix: "`authselect enable-feature without-nullok`", pam: {module: pam_unix.so, lacks: [nullok, nullok_secure]}}
- {id: sudo-password, for: machines, warn_only: true, cis: "5.2.4", stig: UBTU-22-432010, why: a compromised user gets root without a password, fix: "remove NOPASSWD, unless automation uses this account", sudo: password}
- {id: sudo-authenticate, for: machines, severity: high, cis: "5.2.5", why: a compromised user gets root without a password, fix: remove !authenticate and exempt_group, sudo: authenticate}
- {id: cron-allow, for: machines, severity: low, cis: "2.4.1.8", why: without it any user can schedule jobs, needs: /usr/bin/crontab, content: {path: /etc/cron.allow, is: present}}
- {id: at-allow, for: machines, severity: low, cis: "2.4.2.1", why: without it any user can schedule jobs, needs: /usr/bin/at, content: {path: /etc/at.allow, is: present}}

# Per-machine state, which an image must not contain.
- {id: machine-id-empty, images: true, severity: high, why: machines with the same ID get conflicting DHCP leases and journals, content: {path: /etc/machine-id, is: empty}}
- {id: host-keys-absent, images: true, severity: critical, remediate: false, why: machines from this image could impersonate each other, fix: "remove them, and have `ssh-keygen -A` run before the daemon starts", content: {path: /etc/ssh/ssh_host_*_key, is: absent}}
- {id: random-seed-absent, images: true, why: machines from this image start with the same random seed, content: {path: /var/lib/systemd/random-seed, is: absent}}
