// Package ansible runs Ansible's community.rabbitmq modules against a node. They use the stand-in
// for rabbitmqctl or the HTTP API. Run it with make interop CLIENT=ansible.
//
// Guarantees: the modules run unchanged, and a second run of a playbook reports no change.
//
// Not guaranteed: rabbitmq_upgrade and rabbitmq_publish, which are not run. Not a supported API.
//
// Concurrency: the package has only tests.
package ansible
