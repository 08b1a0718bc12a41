# From bare machines to Ready nodes with Ansible: the same commands as
# scripts/cluster-up, for those who live there. `--check` is honest: it asks
# every command for its plan.
#
#   ln -s "$(command -v inventory)" lab && BAREPLANE_PLATFORM=platform.yaml \
#     ansible-playbook -i lab cluster-up.yaml -e platform=platform.yaml [--check]
#
# Variables: platform (the document, on this machine); bareplane (where the
# commands are on the hosts, default /usr/local/bin); kubeadm_words (more words
# for kubeadm, a list); kubeadm_extra (one more document for it, on this machine);
# calico (a manifest, on this machine).
#
# Nodes that have joined are compared with the documents first. Another version,
# role, address, network or cluster ends the run before any host is changed. Other
# differences, and findings that a command cannot fix, fail the last play.
- name: The running cluster
  hosts: all
  gather_facts: false
  check_mode: false
  tags: [always]
  tasks:
    - name: A place that a boot clears
      ansible.builtin.file: {path: /run/bareplane, state: directory, mode: "0755"}
      changed_when: false
    - name: The platform document
      ansible.builtin.copy: {src: "{{ platform }}", dest: /run/bareplane/platform.yaml, mode: "0644"}
      changed_when: false
    - name: One more document for kubeadm
      ansible.builtin.copy: {src: "{{ kubeadm_extra }}", dest: /run/bareplane/kubeadm.yaml, mode: "0644"}
      changed_when: false
      when: kubeadm_extra is defined and 'k8s_cluster' in group_names
    - name: The options for it
      ansible.builtin.set_fact:
        extra_words: "{{ ['--extra', '/run/bareplane/kubeadm.yaml'] if kubeadm_extra is defined else [] }}"
    - name: Compare
      ansible.builtin.import_tasks: compare.yaml

- name: Every host
  hosts: all
  gather_facts: false
  tags: [hosts]
  tasks:
    - name: Names
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: hosts-render}

- name: Nodes
  hosts: k8s_cluster
  gather_facts: false
  tags: [nodes]
  tasks:
    - name: The machine
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: node-prep}
    - name: The container runtime
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: runtime-config, words: "{{ [] if ansible_check_mode else ['--restart'] }}"}

- name: The cluster's authority
  hosts: bareplane_seed
  gather_facts: false
  tags: [balancers, init]
  tasks:
    - name: The CA, before there is a cluster
      ansible.builtin.include_tasks: {file: on-host.yaml}
      vars: {part: ca}
    - name: The CA, for the balancers
      ansible.builtin.slurp: {src: /etc/kubernetes/pki/ca.crt}
      register: ca
      when: not ansible_check_mode

- name: Balancers, one after the other
  hosts: balancers
  gather_facts: false
  serial: 1
  tags: [balancers]
  tasks:
    - name: A place for the CA
      ansible.builtin.file: {path: /etc/kubernetes/pki, state: directory, mode: "0755"}
    - name: The CA
      ansible.builtin.copy:
        content: "{{ hostvars[seed_host].ca.content | b64decode }}"
        dest: /etc/kubernetes/pki/ca.crt
        mode: "0644"
      when: not ansible_check_mode
    - name: The machine
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: node-prep, words: [--only, "firewall,hostname,time"]}
    - name: The balancer
      ansible.builtin.include_tasks: {file: on-host.yaml}
      vars: {part: balancer}

- name: The first control plane
  hosts: bareplane_seed
  gather_facts: false
  tags: [init]
  tasks:
    - name: The first control plane
      ansible.builtin.include_tasks: {file: command.yaml}
      vars:
        command: kubeadm-init
        words: "{{ extra_words }}"
        after: "{{ kubeadm_words | default([]) }}"
      when: not has_joined

- name: The others, one after the other
  hosts: k8s_cluster:&bareplane_others
  gather_facts: false
  serial: 1
  tags: [join]
  tasks:
    - name: What joining would do
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: kubeadm-join}
      when: not has_joined and ansible_check_mode
    - name: Join
      when: not has_joined and not ansible_check_mode
      block:
        - name: Credentials that hold, or new ones
          delegate_to: "{{ seed_host }}"
          ansible.builtin.shell:
            cmd: >-
              {{ bin }}/kubeadm-join status --credentials {{ kept }} --min-ttl 15m ||
              {{ bin }}/kubeadm-join renew --host {{ seed_host }} --out {{ kept }} /run/bareplane/platform.yaml
          vars: &kept
            bin: "{{ bareplane | default('/usr/local/bin') }}"
            kept: /var/lib/bareplane/kubeadm/credentials.json
          changed_when: false
        - name: The credentials
          delegate_to: "{{ seed_host }}"
          ansible.builtin.slurp: {src: "{{ kept }}"}
          vars: *kept
          register: credentials
          no_log: true
        - name: The credentials, for this host alone
          ansible.builtin.copy: {content: "{{ credentials.content | b64decode }}", dest: /run/bareplane/credentials.json, mode: "0600"}
          no_log: true
          changed_when: false
        - name: Join
          ansible.builtin.include_tasks: {file: command.yaml}
          vars:
            command: kubeadm-join
            words: "{{ ['--credentials', '/run/bareplane/credentials.json'] + extra_words }}"
            after: "{{ kubeadm_words | default([]) }}"
      always:
        - name: The credentials are gone again
          ansible.builtin.file: {path: /run/bareplane/credentials.json, state: absent}
          changed_when: false

- name: The network
  hosts: bareplane_seed
  gather_facts: false
  tags: [network]
  tasks:
    - name: Calico's manifest with the platform's network
      delegate_to: localhost
      ansible.builtin.command: {argv: [calico-cidr, set, --platform, "{{ platform }}", "{{ calico }}"]}
      register: manifest
      check_mode: false
      changed_when: false
      when: calico is defined
    - name: The manifest
      ansible.builtin.copy: {content: "{{ manifest.stdout }}\n", dest: /run/bareplane/calico.yaml, mode: "0644"}
      check_mode: false
      changed_when: false
      when: calico is defined
    - name: Calico
      ansible.builtin.include_tasks: {file: on-host.yaml}
      vars: {part: manifest, about: /run/bareplane/calico.yaml}
      when: calico is defined

- name: What is left to do by hand
  hosts: all
  gather_facts: false
  tags: [always]
  tasks:
    - name: Findings
      ansible.builtin.debug: {var: findings}
      when: findings | length > 0
    - name: Nothing is left
      ansible.builtin.fail: {msg: "{{ findings | length }} findings need you; they are printed above"}
      when: findings | length > 0 and not ansible_check_mode
