# The rules for imports, as lists of depguard. Every list whose files match applies, and within a list the longest
# matching prefix decides. Files are relative to the repository's root, and a final $ ends a prefix.
# ~/ stands for this module, and ~areas/ for its cmd/internal.

# The layers.

core/entry:
  files: [core/entry/**]
  allow: [~/core/entry, ~/internal/testing/]
  deny: {~/: "the log's format stands by itself: the link reads it too"}
core/message:
  files: [core/message/**]
  allow: [~/core/message, ~/internal/testing/]
  deny: {~/: "content and tables stand by themselves: the endpoints read them too"}
core:
  files: [core/**, "!core/store/**"]
  allow:
    - ~/core
    - ~/internal/feature$ # it has only constants and pure functions
    - ~/internal/topic$ # likewise
    - ~/internal/invariant$ # an assertion changes nothing that the machine computes
    - ~/internal/testing/
    - ~/session$ # only an external test can import it: the work search needs its alarms
  deny: {~/: the machine knows nothing but its own parts}
core/store:
  files: [core/store/**]
  allow:
    - ~/core
    - ~/internal/feature$
    - ~/internal/topic$
    - ~/internal/invariant$
    - ~/internal/testing/
    - ~/internal/atrest # it checks the headers of open files, and starts a new file where encryption cannot continue one
    - ~/internal/damage$ # it reports damaged files
    - ~/internal/discard$ # it removes files
    - ~/internal/diskfault$ # its tests break the disk
    - ~/internal/diskspace$ # it shares the disk with the log
    - ~/internal/panics$ # it runs the machine, and reports a panic of it
    - ~/internal/replay$ # a test runs in simulated time
    - ~/replication/durable$ # what a disk's errors mean is said in one place; it knows files, and nothing of raft
  deny: {~/: the store knows the machine and the disk}
core without tests:
  files: [core/**, "!$test"]
  deny:
    ~/internal/testing/: it is for tests
    ~/internal/diskfault: it is for tests
    ~/internal/replay: it is for tests
    ~/session: it is above core
replication:
  files: [replication/**]
  allow: [~/replication, ~/internal]
  deny: {~/: "raft groups carry any machine: they see builtin types only"}
session:
  files: [session/**]
  allow: [~/session, ~/core, ~/internal]
  deny: {~/: the waist speaks the machine's commands and effects}
amqp:
  files: [amqp/**]
  allow: [~/amqp, ~/session, ~/core, ~/internal]
  deny: {~/: "endpoints speak to sessions; commands, effects and field tables are core's"}
link:
  files: [link/**]
  allow: [~/link, ~/replication, ~/core/entry, ~/internal]
  deny: {~/: "the standby reads committed entries, and nothing of how they are applied"}
cmd:
  files: [cmd/**]
  deny:
    ~/interop: the binary wires everything but the black-box tests
    ~/deploy: releases are made from the outside
internal:
  files: [internal/**]
  allow: [~/internal]
  deny: {~/: "it is below every layer, and none of it is API"}
deploy:
  files: [deploy/**]
  allow: [~/deploy]
  deny: {~/: "releases are made from the outside, by a module of its own"}
interop:
  files: [interop/**]
  allow:
    - ~/interop
    - ~/internal/testing/
    - ~/internal/diskfault$
    - ~/internal/loopback$
    - ~/internal/spans$
    - ~/internal/stomptest$
    - ~/internal/task$
    - ~/internal/loadgen$ # it is a client, which `understudy bench` uses too
    - ~/session/resume$ # it is a client library, made for applications
    - ~/amqp/v10/wire$
    - ~/core/message/amqp10$
  deny: {~/: black-box tests know the built binary and client libraries only}
# Frames that hardly any client library writes are written with the codec of the endpoint, which the others have tried.
interop's codec:
  files: [interop/**, "!interop/faults/sessions/*"]
  deny:
    ~/amqp: a test with the endpoint's own codec shares its mistakes
    ~/core: a test with the endpoint's own codec shares its mistakes

# The areas of cmd/internal. Each may import only areas above it here, so they have no cycle. Tests are exempt.

text:
  files: [cmd/internal/text/**, "!$test"]
  allow: [~areas/text]
  deny: &area {~areas/: an area imports only the areas below it in docs/architecture.md}
api:
  files: [cmd/internal/api/**, "!$test"]
  allow: [~areas/text, ~areas/api]
  deny: *area
host:
  files: [cmd/internal/host/**, "!$test"]
  allow: [~areas/api, ~areas/host]
  deny: *area
access:
  files: [cmd/internal/access/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access]
  deny: *area
bridge:
  files: [cmd/internal/bridge/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/bridge]
  deny: *area
cluster:
  files: [cmd/internal/cluster/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/cluster]
  deny: *area
monitor:
  files: [cmd/internal/monitor/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/bridge, ~areas/cluster, ~areas/monitor]
  deny: *area
config:
  files: [cmd/internal/config/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/bridge, ~areas/cluster, ~areas/monitor, ~areas/config]
  deny: *area
site:
  files: [cmd/internal/site/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/cluster, ~areas/monitor, ~areas/config, ~areas/site]
  deny: *area
admin:
  files: [cmd/internal/admin/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/bridge, ~areas/cluster, ~areas/monitor, ~areas/config,
    ~areas/admin]
  deny: *area
node:
  files: [cmd/internal/node/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/bridge, ~areas/cluster, ~areas/monitor, ~areas/config,
    ~areas/site, ~areas/admin, ~areas/node]
  deny: *area
tools:
  files: [cmd/internal/tools/**, "!$test"]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/bridge, ~areas/cluster, ~areas/monitor, ~areas/config,
    ~areas/site, ~areas/admin, ~areas/node, ~areas/tools]
  deny: *area
testing:
  files: [cmd/internal/testing/**, "!$test"]
  allow: [~areas/api, ~areas/host, ~areas/config, ~areas/node, ~areas/testing]
  deny: *area
no area:
  files: [cmd/**]
  allow: [~areas/text, ~areas/api, ~areas/host, ~areas/access, ~areas/bridge, ~areas/cluster, ~areas/monitor,
    ~areas/config, ~areas/site, ~areas/admin, ~areas/node, ~areas/tools, ~areas/testing]
  deny: {~areas/: move the package below one of the areas in docs/architecture.md}

# Packages that few others may import.

OpenTelemetry:
  files: ["**", "!interop/**", "!cmd/internal/monitor/tracing/*"]
  deny: {go.opentelemetry.io/otel: only package tracing depends on it}
OTLP:
  files: ["**", "!interop/**", "!cmd/internal/monitor/tracing/*", "!internal/spans/*"]
  deny: {go.opentelemetry.io/proto: only the packages tracing and spans depend on it}
power cuts:
  files: ["**", "!$test", "!interop/**", "!cmd/internal/tools/daemon/faults_powercut.go"]
  deny: {~/internal/testing/powercut: "it is for tests, and the build tag powercut"}
