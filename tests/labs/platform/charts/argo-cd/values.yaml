configs: {tls: {certificates: {}}, repositories: {}}
