# Turns bare machines into Ready nodes with Ansible, using the same commands as scripts/cluster-up. `--check` runs every
# command's plan.
#
#   ln -s "$(command -v inventory)" lab && BAREPLANE_PLATFORM=platform.yaml \
#     ansible-playbook -i lab cluster-up.yaml -e platform=platform.yaml [--check]
#
# Variables:
#   platform       the platform document, on this machine
#   bareplane      the directory of the commands on the hosts [default: /usr/local/bin]
#   kubeadm_words  a list of extra arguments for kubeadm
#   kubeadm_extra  an extra configuration document for kubeadm, on this machine
#   calico         Calico's manifest, on this machine
#
# Nodes that have joined are compared with the documents first. Another version,
# role, address, network or cluster ends the run before any host is changed. Other
# differences, and findings that a command cannot fix, fail the last play.
#
# Unlike cluster-up it takes no lock, sets up neither the firewall nor the timer of
# backups, and every host's root can read the whole document.
- name: Compare with the running cluster
  hosts: all
  gather_facts: false
  check_mode: false
  tags: [always]
  tasks:
    # The files of a check must not reach a run that applies. The flows remove such a directory if a check leaves it.
    - name: Choose the runtime directory
      ansible.builtin.set_fact:
        run_dir: "/run/bareplane{{ '/run-%010d' % (10000000000 | random) if ansible_check_mode else '' }}"
    - name: Create the runtime directory
      ansible.builtin.file: {path: "{{ run_dir }}", state: directory, mode: "0755"}
      changed_when: false
    - name: Copy the platform document
      ansible.builtin.copy: {src: "{{ platform }}", dest: "{{ run_dir }}/platform.yaml", mode: "0600"}
      changed_when: false
    - name: Copy the extra kubeadm document
      ansible.builtin.copy: {src: "{{ kubeadm_extra }}", dest: "{{ run_dir }}/kubeadm.yaml", mode: "0600"}
      changed_when: false
      when: kubeadm_extra is defined and 'k8s_cluster' in group_names
    - name: Set the options for the extra document
      ansible.builtin.set_fact:
        extra_args: "{{ ['--extra', run_dir ~ '/kubeadm.yaml'] if kubeadm_extra is defined else [] }}"
    - name: Compare
      ansible.builtin.import_tasks: compare.yaml

- name: Configure all hosts
  hosts: all
  gather_facts: false
  tags: [hosts]
  tasks:
    - name: Write the host names
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: hosts-render}

- name: Prepare the nodes
  hosts: k8s_cluster
  gather_facts: false
  tags: [nodes]
  tasks:
    - name: Prepare the operating system
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: node-prep}
    - name: Configure the container runtime
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: runtime-config, command_args: "{{ [] if ansible_check_mode else ['--restart'] }}"}
    - name: Set up the approval and the renewal of certificates
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: node-agents, command_args: [--only, "{{ item }}", --tools-dir, "{{ bareplane | default('/usr/local/bin') }}"]}
      loop: [approver, renewal]

- name: Create the cluster's CA
  hosts: bareplane_seed
  gather_facts: false
  tags: [balancers, init]
  tasks:
    - name: Create the CA ahead of kubeadm init
      ansible.builtin.include_tasks: {file: on-host.yaml}
      vars: {part: ca}
    - name: Read the CA for the balancers
      ansible.builtin.slurp: {src: /etc/kubernetes/pki/ca.crt}
      register: ca
      when: not ansible_check_mode

- name: Set up the balancers, one at a time
  hosts: balancers
  gather_facts: false
  serial: 1
  tags: [balancers]
  tasks:
    - name: Create the directory for the CA
      ansible.builtin.file: {path: /etc/kubernetes/pki, state: directory, mode: "0755"}
    - name: Copy the CA
      ansible.builtin.copy:
        content: "{{ hostvars[seed_host].ca.content | b64decode }}"
        dest: /etc/kubernetes/pki/ca.crt
        mode: "0644"
      when: not ansible_check_mode
    - name: Prepare the operating system
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: node-prep, command_args: [--only, "firewall,hostname,time"]}
    - name: Configure haproxy and keepalived
      ansible.builtin.include_tasks: {file: on-host.yaml}
      vars: {part: balancer}

- name: Initialise the first control plane
  hosts: bareplane_seed
  gather_facts: false
  tags: [init]
  tasks:
    - name: Initialise the first control plane
      ansible.builtin.include_tasks: {file: command.yaml}
      vars:
        command: kubeadm-init
        command_args: "{{ extra_args }}"
        passthrough_args: "{{ kubeadm_words | default([]) }}"
      when: not has_joined

- name: Join the other nodes, one at a time
  hosts: k8s_cluster:&bareplane_others
  gather_facts: false
  serial: 1
  tags: [join]
  tasks:
    - name: Plan the join
      ansible.builtin.include_tasks: {file: command.yaml}
      vars: {command: kubeadm-join}
      when: not has_joined and ansible_check_mode
    - name: Join
      when: not has_joined and not ansible_check_mode
      block:
        - name: Renew the join credentials unless they are still valid
          delegate_to: "{{ seed_host }}"
          ansible.builtin.shell:
            cmd: >-
              {{ bin }}/kubeadm-join status --credentials {{ credentials_path }} --min-ttl 15m ||
              {{ bin }}/kubeadm-join renew --host {{ seed_host }} --out {{ credentials_path }} /run/bareplane/platform.yaml
          vars: &credentials_vars
            bin: "{{ bareplane | default('/usr/local/bin') }}"
            credentials_path: /var/lib/bareplane/kubeadm/credentials.json
          changed_when: false
        - name: Read the credentials
          delegate_to: "{{ seed_host }}"
          ansible.builtin.slurp: {src: "{{ credentials_path }}"}
          vars: *credentials_vars
          register: credentials
          no_log: true
        - name: Copy the credentials to this host, for a worker without the certificate key
          ansible.builtin.copy:
            content: "{{ credentials.content | b64decode | from_json | combine(withheld) | to_json }}"
            dest: /run/bareplane/credentials.json
            mode: "0600"
          vars:
            withheld: "{{ {} if 'control_plane' in group_names else {'certificate_key': none, 'certificate_key_expires': none} }}"
          no_log: true
          changed_when: false
        - name: Read the keys of the Secrets, unless encryption is off
          delegate_to: "{{ seed_host }}"
          ansible.builtin.slurp: {src: /etc/kubernetes/pki/encryption.yaml}
          register: encryption
          failed_when: false
          no_log: true
          when: "'control_plane' in group_names"
        - name: Create the directory for those keys
          ansible.builtin.file: {path: /etc/kubernetes/pki, state: directory, mode: "0755"}
          when: encryption.content is defined
        - name: Copy the keys
          ansible.builtin.copy:
            content: "{{ encryption.content | b64decode }}"
            dest: /etc/kubernetes/pki/encryption.yaml
            mode: "0600"
          no_log: true
          when: encryption.content is defined
        - name: Join
          ansible.builtin.include_tasks: {file: command.yaml}
          vars:
            command: kubeadm-join
            command_args: "{{ ['--credentials', '/run/bareplane/credentials.json'] + extra_args }}"
            passthrough_args: "{{ kubeadm_words | default([]) }}"
      always:
        - name: Remove the credentials
          ansible.builtin.file: {path: /run/bareplane/credentials.json, state: absent}
          changed_when: false

- name: Install the pod network
  hosts: bareplane_seed
  gather_facts: false
  tags: [network]
  tasks:
    - name: Set the pod network in Calico's manifest
      delegate_to: localhost
      ansible.builtin.command: {argv: [calico-cidr, set, --platform, "{{ platform }}", "{{ calico }}"]}
      register: manifest
      check_mode: false
      changed_when: false
      when: calico is defined
    - name: Copy the manifest
      ansible.builtin.copy: {content: "{{ manifest.stdout }}\n", dest: "{{ run_dir }}/calico.yaml", mode: "0600"}
      check_mode: false
      changed_when: false
      when: calico is defined
    - name: Apply the manifest
      ansible.builtin.include_tasks: {file: on-host.yaml}
      vars: {part: manifest, argument: "{{ run_dir }}/calico.yaml"}
      when: calico is defined

- name: Report what needs manual action
  hosts: all
  gather_facts: false
  tags: [always]
  tasks:
    - name: Remove the directory of a check
      ansible.builtin.file: {path: "{{ run_dir }}", state: absent}
      check_mode: false
      changed_when: false
      when: ansible_check_mode
    - name: Print the findings
      ansible.builtin.debug: {var: findings}
      when: findings | length > 0
    - name: Fail if there are findings
      ansible.builtin.fail: {msg: "{{ findings | length }} findings need you; they are printed above"}
      when: findings | length > 0 and not ansible_check_mode
