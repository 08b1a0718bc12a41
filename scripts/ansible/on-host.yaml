# Runs a step that needs more than one command: see scripts/lib/on-host.
- name: "{{ part }}"
  ansible.builtin.script:
    cmd: "{{ playbook_dir }}/../lib/on-host {{ bareplane | default('/usr/local/bin') }} {{ '--dir ' ~ run_dir if ansible_check_mode else '' }} {{ part }} {{ 'plan' if ansible_check_mode else 'apply' }} {{ argument | default(inventory_hostname) }}"
  register: result
  check_mode: false
  changed_when: result.rc == 1 if ansible_check_mode else result.stdout | length > 0
  failed_when: result.rc > (1 if ansible_check_mode else 0)
