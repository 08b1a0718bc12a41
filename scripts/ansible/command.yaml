# One of Bareplane's commands on this host: its plan in check mode, else its apply. Findings that it
# cannot fix are kept for the last play; a failed step ends the host's run.
- name: "{{ command }}"
  ansible.builtin.command:
    argv: "{{ [bareplane | default('/usr/local/bin') ~ '/' ~ command, 'plan' if ansible_check_mode else 'apply', '--host', inventory_hostname]
      + words | default([]) + ['/run/bareplane/platform.yaml'] + (['--'] + after if after | default([]) else []) }}"
  register: told
  check_mode: false
  changed_when: told.rc == 1 if ansible_check_mode else told.stdout is search('"record":"(change|step)"')
  failed_when: told.rc > 1 or (not ansible_check_mode and told.stdout is search('"record":"step".*"ok":false'))
- name: "Findings of {{ command }}"
  ansible.builtin.set_fact:
    findings: "{{ findings | default([]) + told.stdout_lines | map('from_json') | selectattr('record', 'eq', 'finding') | list }}"
  when: told.rc == 1
