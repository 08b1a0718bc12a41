version: 1
rules:
# In the place of ours of this name.
- {id: only-root-is-zero, why: we call it toor, warn_only: true, accounts: only-root-is-zero}
- {id: swappiness, severity: low, why: databases wait for swap, sysctl: {key: vm/swappiness, max: 10}}
