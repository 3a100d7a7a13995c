# Settings of this node. For the full list run "understudy help serve", or see
# https://github.com/understudy-mq/understudy/blob/main/docs/reference.md#settings

data: /var/lib/understudy/data

# The first start creates this administrator with the password in this file. Use the same password on
# all nodes of a cluster. To change it later, run "understudy users password".
default-user: admin
default-pass-file: /etc/understudy/first-password

# The admin port (web UI, API, metrics) is not encrypted, so it listens on loopback only.
admin: 127.0.0.1:15672

# A three-node cluster tolerates one node failure. Set these before the first start, with a different
# node-id and peer on each node. All nodes need the same secret, from "openssl rand -hex 32", in a file
# that the group understudy can read:
# node-id: 1
# peer: 10.0.0.1:7400
# cluster: 1=10.0.0.1:7400,2=10.0.0.2:7400,3=10.0.0.3:7400
# peer-secret-file: /etc/understudy/peer-secret

# MQTT and STOMP are off unless they have an address:
# mqtt: 127.0.0.1:1883
# stomp: 127.0.0.1:61613

# To check passwords at an LDAP directory, set these and the global parameter ldap. The group
# understudy must be able to read the files.
# ldap-servers: [ldaps://10.0.0.5, ldaps://10.0.0.6]
# ldap-tls-ca: /etc/understudy/ldap-ca.pem
# ldap-bind-dn: cn=understudy,dc=example,dc=org
# ldap-bind-password-file: /etc/understudy/ldap-password
