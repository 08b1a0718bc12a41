# Compares this host with the running cluster, and aborts the run if continuing would do harm.
# Sets has_joined, and seed_host: the first control plane that has joined, or else the first one.
- name: Check whether this host has joined
  ansible.builtin.command: &has_joined
    argv: [test, -e, /etc/kubernetes/kubelet.conf, -a, "!", -e, /var/lib/bareplane/kubeadm/init, -a, "!", -e, /var/lib/bareplane/kubeadm/join]
  register: own_state
  changed_when: false
  failed_when: own_state.rc > 1
# Includes the control planes that --limit leaves out.
- name: Find the control planes that have joined
  ansible.builtin.command: *has_joined
  delegate_to: "{{ item }}"
  loop: "{{ groups['control_plane'] }}"
  run_once: true
  register: planes
  changed_when: false
  failed_when: false
  ignore_unreachable: true
- name: Choose the seed control plane
  ansible.builtin.set_fact:
    has_joined: "{{ own_state.rc == 0 }}"
    seed_host: "{{ (planes.results | selectattr('rc', 'defined') | selectattr('rc', 'eq', 0) | map(attribute='item') | list + groups['control_plane']) | first }}"
- name: Separate the seed from the other hosts
  ansible.builtin.group_by: {key: "{{ 'bareplane_seed' if inventory_hostname == seed_host else 'bareplane_others' }}"}
  changed_when: false

- name: Hash the seed's CA
  ansible.builtin.command: &ca_hash
    argv: ["{{ bareplane | default('/usr/local/bin') }}/kubeadm-join", ca-hash, /etc/kubernetes/pki/ca.crt]
    removes: /etc/kubernetes/pki/ca.crt
  delegate_to: "{{ seed_host }}"
  run_once: true
  register: seed_ca
  changed_when: false
- name: Check that this host belongs to no other cluster
  ansible.builtin.command: *ca_hash
  when: has_joined or 'balancers' in group_names
  register: own_ca
  changed_when: false
  failed_when: own_ca.rc != 0 or (own_ca.stdout is match('sha256:') and own_ca.stdout != seed_ca.stdout)
  any_errors_fatal: true

- name: Check the version, role, addresses and networks against the document
  ansible.builtin.command:
    argv: "{{ [bareplane | default('/usr/local/bin') ~ ('/kubeadm-init' if 'control_plane' in group_names else '/kubeadm-join'),
      'plan', '--host', inventory_hostname] + extra_args + [run_dir ~ '/platform.yaml'] }}"
  when: has_joined and 'k8s_cluster' in group_names
  register: compared
  changed_when: ansible_check_mode and compared.rc == 1
  failed_when: compared.rc > 1 or compared.stdout is search('"severity":"critical"|"check":"stage"')
  any_errors_fatal: true
- name: Collect the other differences
  ansible.builtin.set_fact:
    findings: "{{ compared.stdout_lines | default([]) | map('from_json') | list }}"
