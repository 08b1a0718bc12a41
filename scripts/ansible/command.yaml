# Runs one of Bareplane's commands on this host: `plan` in check mode, otherwise `apply`. Findings that it cannot fix
# are kept for the last play; a failed step ends the host's run.
- name: "{{ command }}"
  ansible.builtin.command:
    argv: "{{ [bareplane | default('/usr/local/bin') ~ '/' ~ command, 'plan' if ansible_check_mode else 'apply', '--host', inventory_hostname]
      + command_args | default([]) + [run_dir ~ '/platform.yaml'] + (['--'] + passthrough_args if passthrough_args | default([]) else []) }}"
  register: result
  check_mode: false
  changed_when: result.rc == 1 if ansible_check_mode else result.stdout is search('"record":"(change|step)"')
  failed_when: result.rc > 1 or (not ansible_check_mode and result.stdout is search('"record":"step".*"ok":false'))
- name: "Findings of {{ command }}"
  ansible.builtin.set_fact:
    findings: "{{ findings | default([]) + result.stdout_lines | map('from_json') | selectattr('record', 'eq', 'finding') | list }}"
  when: result.rc == 1
