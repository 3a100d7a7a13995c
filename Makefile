# Targets do their own set-up. They need Go, make, git and a network for packages; those that drive other clients fetch
# the missing packages of the NEEDS variables with apt-get.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

GO ?= go
T ?=
CLIENT ?=
ONLY ?=
RUNS ?=
SEED ?=
PGO ?= off
MODULE := github.com/understudy-mq/understudy
PACKAGES := $(GO) list ./...

# Tests are built without vet, which lint runs, and without symbols. Parallel tests mostly wait, so four run at once.
# cmd/internal/testing/runtests/rest.txt divides the tests into the tiers short and rest.
TIER = all
RUNTESTS = $(GO) run ./cmd/internal/testing/runtests $(TIER) -vet=off -ldflags='-s -w' -parallel 4

# Compilers, linters and tests spend a quarter of their time on garbage collection at the default GOGC.
build test rest quick check lint lint-go lint-modules macos planted mutate race fuzz simulate replay prerelease: export GOGC ?= 400

# A profile guides the compiler (make profile), which then compiles every package a second time.
# make build and make test save that time; make run and make test also omit debug information. The long targets with real processes
# test the binary as it is released (make binaries).
# A nested make inherits the value. Otherwise it repeats the patterns of INLINED, each of which costs make test a second.
export QUICK_GOFLAGS := $(or $(QUICK_GOFLAGS),$(shell $(GO) env GOFLAGS) -pgo=off -gcflags=all=-dwarf=false -ldflags=-w)
cost profile: export GOFLAGS := $(QUICK_GOFLAGS)

# Inlining takes a third of the compiler's time. The everyday targets keep it for the packages on a message's way, for those whose
# tests count allocations, and for the linter's engine. They all use the same flags, and so share the compiled packages.
INLINED := std $(patsubst %,$(MODULE)/%/...,amqp core internal link replication session cmd/internal/access/identity) \
  $(patsubst %,github.com/%/...,cespare klauspost rabbitmq) go.etcd.io/... google.golang.org/protobuf/... \
  filippo.io/... golang.org/x/crypto/... golang.org/x/tools/internal/... honnef.co/go/tools/go/...
EVERYDAY_GOFLAGS := $(QUICK_GOFLAGS) '-gcflags=all=-dwarf=false -l' $(INLINED:%=-gcflags=%=-dwarf=false)
run demo trace: export GOFLAGS := $(EVERYDAY_GOFLAGS)

# Tests run with the costly assertions of internal/invariant. A later -tags replaces this one, so it must repeat the tag.
# Pebble has a tag named invariants, which would slow it down.
test rest unit quick check lint lint-go lint-modules device planted mutate runner: export GOFLAGS := $(EVERYDAY_GOFLAGS) -tags=assertions
simulate replay: export GOFLAGS := $(QUICK_GOFLAGS) -tags=assertions

# Both tiers keep temporary files in memory if 8 GB are free and programs may run from there. Tests share one disk, so one
# test's writes would delay another's syncs beyond the 200 ms that client libraries' own tests allow. It also saves a fifth
# of the time. The log's tests and all other targets use the disk; so does everything if TMPDIR is set.
DISK_TMPDIR := $(or $(DISK_TMPDIR),$(TMPDIR),/tmp)
MEMORY_TMPDIR = $(shell [ "$$(df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 { print $$4 }')" -gt 8000000 ] 2>/dev/null && \
  ! grep -qs ' /dev/shm .*noexec' /proc/mounts && echo /dev/shm)
export DISK_TMPDIR
test rest mutate: export TMPDIR := $(or $(TMPDIR),$(MEMORY_TMPDIR),/tmp)

# Tests use a binary without cgo, as releases do. That also saves compiling C. Only the race detector needs cgo.
export CGO_ENABLED ?= 0

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 12

.PHONY: build
build: ## build bin/understudy; with PGO=auto as it is released, which takes twice as long
	@[ -e bin/understudy ] || echo "The first build downloads and compiles the dependencies, which takes a few minutes." >&2
	$(GO) build -pgo=$(PGO) -o bin/understudy ./cmd/understudy

.PHONY: build-powercut
build-powercut:
	$(GO) build -tags assertions,powercut -o bin/understudy-powercut ./cmd/understudy

.PHONY: binaries
binaries:
	$(GO) build -pgo=auto -o bin/released/understudy ./cmd/understudy
	$(GO) build -pgo=auto -tags powercut -o bin/released/understudy-powercut ./cmd/understudy

.PHONY: run
run: build ## a node on port 5672 with its data in ./understudy-data
	GODEBUG=schedtrace=2147483647 exec bin/understudy serve

.PHONY: demo
demo: build ## on this host: a node and a site die, and a client with no reconnect code notices only pauses
	bin/understudy demo

.PHONY: trace
trace: build ## one message's way over the death of its consumer's node, as OpenTelemetry spans
	bin/understudy demo --trace

.PHONY: lint
lint: lint-go lint-modules lint-scripts ## lint every Go module and all JavaScript, Python and shell files

.PHONY: lint-scripts
lint-scripts:
	@$(MAKE) --no-print-directory clients FOR=lint
	@for language in shell python javascript; do echo "lint $$language"; .ci/lint/run $$language; done

# These modules use the main module's versions of common dependencies, which are then compiled once.
.PHONY: lint-modules
lint-modules: linter
	GO=$(GO) .ci/lint/run modules

.PHONY: linter
linter:
	$(GO) build -o bin/lint/go ./cmd/internal/testing/lint

.PHONY: lint-go
lint-go: linter
	@unformatted=$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go')); \
	if [ -n "$$unformatted" ]; then echo "gofmt these files:"; echo "$$unformatted"; exit 1; fi
	bin/lint/go $$($(PACKAGES) | sed 's|^$(MODULE)|.|' | grep -vxF "$(call constrained,interop)") $(call constrained,!interop)
	bin/lint/go -tags assertions,interop,powercut $(call constrained,interop|powercut)

# constrained lists the packages with a file that has one of the given build constraints. Only those are linted with tags,
# because a tag makes Go compile a package again.
constrained = $$(git grep --untracked -lE '^//go:build ($(1))' -- '*.go' | xargs -n1 dirname | sort -u | sed 's|^|./|')

# The slowest tests of core: those that build large states to check a bound, and the searches that combine features.
LARGE_STATES := Bounded|Grows|Budget|Fleet|IdleSessions|ManyLetters|AChainOfMany|AnyPageSize
COMBINATIONS := MeetEverythingElse|OfAStorm|EveryFault|EveryTask|WorkInSlices|PrintTheSame

# The tests of core run one after the other, so two processes share them by their initials.
.PHONY: quick
quick: ## a verdict on core within a minute: its scripts, short searches and the replay of the releases' logs
	$(GO) test -c -vet=off -o bin/core.test ./core
	cd core && printf '%s\n' '^Test[A-J]' '^(Test[^A-J]|Fuzz|Example)' | \
	  xargs -P 2 -n 1 ../bin/core.test -test.short -test.timeout 10m -test.skip '$(LARGE_STATES)|$(COMBINATIONS)' -test.run

# These packages have the longest random searches, which -short reduces. make long runs them at full size.
SEARCHES := cmd/internal/testing/simulation core cmd/internal/node cmd/internal/testing/faulttest
OTHER_UNITS = $(PACKAGES) | grep -v /interop | grep -vxF $(SEARCHES:%=-e $(MODULE)/%)

.PHONY: check
check: lint-go ## lint of the main module and the tests beside the code
	$(RUNTESTS) -timeout 30m -short -- $(SEARCHES:%=./%)
	$(RUNTESTS) -timeout 10m -- $$($(OTHER_UNITS))

.PHONY: test
test: ## the short tier: every package, two clients and a site's failover; needs only Go
	@$(MAKE) --no-print-directory TIER=short phase-unit
	@$(MAKE) --no-print-directory TIER=short phase-blackbox

.PHONY: ci
ci: ## everything that CI runs: lint, test, rest and macos
	.ci/run

# Other languages' packages are installed while the unit tests run. The slowest packages start first.
.PHONY: rest
rest: ## the tests of CI that make test leaves out; installs their tools
	@$(MAKE) --no-print-directory TIER=rest -j2 phase-clients phase-unit
	@$(if $(HAS_DEVICES),$(MAKE) --no-print-directory device)
	@$(MAKE) --no-print-directory TIER=rest phase-blackbox
	@$(MAKE) --no-print-directory left-out

# Without root, make rest leaves out the tests that the host does not allow. Linux's Yama module can forbid attaching
# strace to a running node.
HAS_DEVICES = $(shell unshare -m true 2>/dev/null && losetup -f >/dev/null 2>&1 && command -v filefrag)
MAY_ATTACH = $(shell grep -qs "$$([ "$$(id -u)" = 0 ] && echo 3 || echo '[123]')" $(PTRACE_SCOPE) || echo yes)
PTRACE_SCOPE := /proc/sys/kernel/yama/ptrace_scope
ATTACHING_TESTS := TestDeclareOnAFullDiskIsRefusedAndDoesNotHappenLater|TestNothingConfirmedIsLostDuplicatedOrReorderedWhateverHappensToANode

.PHONY: left-out
left-out:
	@$(if $(HAS_DEVICES),true,echo "left out: make device; it needs root with loop devices and e2fsprogs")
	@$(if $(MAY_ATTACH),true,echo "left out: $(subst |, and ,$(ATTACHING_TESTS)); $(PTRACE_SCOPE) keeps strace from attaching")

phase-%:
	@$(MAKE) --no-print-directory $*; echo "time  the phase $* took $$SECONDS s"

.PHONY: unit
unit:
	$(RUNTESTS) -timeout 30m -p 3 -short -- $(SEARCHES:%=./%)
	$(RUNTESTS) -timeout 30m -p 3 -- $$($(OTHER_UNITS) | grep -v '/replication/log$$')
	TMPDIR=$(DISK_TMPDIR) $(RUNTESTS) -timeout 10m -- ./replication/log

.PHONY: device
device: ## the log on a file system whose device fails; as root
	TMPDIR=$(DISK_TMPDIR) $(RUNTESTS) -count=1 -tags assertions,device -run OnADevice -timeout 5m -- ./replication/log

# Go's cache of results knows nothing of the binary under test, so these run always. The time-outs are for a machine
# that is busy with something else.
.PHONY: blackbox
blackbox: build $(if $(filter short,$(TIER)),,build-powercut)
	UNDERSTUDY_BINARY=$(CURDIR)/bin/understudy UNDERSTUDY_POWERCUT_BINARY=$(CURDIR)/bin/understudy-powercut \
	  $(RUNTESTS) -count=1 -timeout 40m -p 4 $(if $(MAY_ATTACH),,-skip '$(ATTACHING_TESTS)') -- \
	  ./interop/faults/standby ./interop/upgrade ./interop/faults/sessions ./interop/clients/amqp091go \
	  ./interop/product/page ./interop/product/manual $$($(GO) list ./interop/... | grep -v '/bench$$')
	UNDERSTUDY_BINARY=$(CURDIR)/bin/understudy $(RUNTESTS) -count=1 -timeout 10m -run '$(BENCH_CHECKS)' -- ./interop/bench

# The other tests of interop/bench only show that a measurement can be taken. make long runs them.
BENCH_CHECKS := TestLoadsRun|TestAStandby|TestAStall|TestAMedian|TestTheMinimalBroker

# Nobody runs this binary, so it is built without optimisation, which is faster.
.PHONY: macos
macos: ## check that the binary compiles and links for macOS
	GOOS=darwin GOARCH=arm64 $(GO) build -pgo=off -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o /dev/null ./cmd/understudy

.PHONY: screenshot
screenshot: ## take docs/web-ui.png again, of a busy cluster with a standby; five minutes
	$(GO) test -tags interop ./interop/product/page -count=1 -run TestABusyPrimary -args -screenshot=$(CURDIR)/docs/web-ui.png

.PHONY: reference
reference: ## write the tables of docs/reference.md from the code
	$(GO) test -count=1 -p 1 -run 'TestTheManualHas|InTheManual' ./cmd/understudy ./cmd/internal/config/rabbitkeys ./cmd/internal/admin ./cmd/internal/monitor/telemetry ./cmd/internal/tools/preflight ./cmd/internal/tools/daemon -args -manual

.PHONY: surface
surface: ## rewrite the records of commands, flags, settings, routes, JSON fields and metrics
	$(GO) test -count=1 -run TestSurfaceOf ./cmd/internal/testing/tidy ./cmd/understudy ./cmd/internal/admin ./cmd/internal/monitor/telemetry ./cmd/internal/tools/daemon -args -surface

.PHONY: profile
profile: build ## write cmd/understudy/default.pgo, which guides the compiler; after a change of the hot path
	UNDERSTUDY_BINARY=$(CURDIR)/bin/understudy $(GO) test ./interop/bench -count=1 -run GuidesTheCompiler -args -guide=$(CURDIR)/cmd/understudy/default.pgo

.PHONY: release
release: ## write a release of the last commit to dist/: make release VERSION=0.8.0
	cd deploy && $(GO) run . -version "$(VERSION)"

.PHONY: sign
sign: ## sign the release in dist/ or DIST: make sign KEY=private-key.pem
	@deploy/signature.sh sign "$(KEY)" "$(or $(DIST),dist)"

.PHONY: verify
verify: ## check the signature and files of the release in dist/ or DIST: make verify KEY=public-key.pem
	@deploy/signature.sh verify "$(KEY)" "$(or $(DIST),dist)"

.PHONY: govulncheck
govulncheck: build ## check the binary for known vulnerabilities; VULNDB=file:///DIR for a local database
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db "$(VULNDB)") -mode binary bin/understudy

# The long targets. cmd/internal/testing/runner/table.go lists their suites, and CONTRIBUTING.md their variables.
RUNNER = GO=$(GO) exec bin/runner $@ $(if $(JOBS),-jobs=$(JOBS)) $(if $(SEED),-seed=$(SEED))
SUITES = $(RUNNER) -only='$(ONLY) $(CLIENT)' -runs=$(RUNS) $(if $(LIST),-list=$(LIST))

# Suites with real processes share the binaries, which each would otherwise build for itself.
BINARIES = $(if $(LIST)$(and $(UNDERSTUDY_BINARY),$(UNDERSTUDY_POWERCUT_BINARY)),,$(MAKE) --no-print-directory binaries >&2;) \
  UNDERSTUDY_BINARY=$(or $(UNDERSTUDY_BINARY),$(CURDIR)/bin/released/understudy) \
  UNDERSTUDY_POWERCUT_BINARY=$(or $(UNDERSTUDY_POWERCUT_BINARY),$(CURDIR)/bin/released/understudy-powercut)

.PHONY: runner
runner:
	@$(GO) build -o bin/runner ./cmd/internal/testing/runner

.PHONY: simulate
simulate: runner ## whole clusters in simulated time, for T (default 10m) or SEEDS=n; SEED=first TWICE=1 RACE=1 COVER=1 SHRINK=0 PACKAGE= TEST= FLAGS=
	@$(RUNNER) -for=$(or $(T),0) -seeds=$(or $(SEEDS),0) -race=$(or $(RACE),0) -cover=$(or $(COVER),0) -shrink=$(or $(SHRINK),1) \
	  -twice=$(or $(TWICE),0) -package=$(PACKAGE) -test='$(TEST)' -flags='$(FLAGS)'

PACKAGE = ./cmd/internal/testing/simulation

.PHONY: replay
replay: ## repeat one run exactly, by the command that its failure has printed; LOGS=1 adds debug logs, DEBUG=1 starts Delve
	$(if $(RACE),CGO_ENABLED=1) $(GO) test $(PACKAGE) -c -vet=off -o bin/replay.test -overlay="$$($(GO) run ./cmd/internal/testing/overlay)" \
	  $(if $(RACE),-race) $(if $(DEBUG),-gcflags='all=-N -l' -ldflags=)
	cd $(PACKAGE) && $(if $(LOGS),UNDERSTUDY_TEST_LOG=debug) $(if $(DEBUG),dlv exec) $(CURDIR)/bin/replay.test $(if $(DEBUG),--) \
	  -test.v -test.run='^$(subst /,$$/^,$(or $(TEST),TestEverything))$$' $(FLAGS)

.PHONY: race
race: runner ## the unit tests under the race detector; ONLY=packages LIST=1
	@$(SUITES)

.PHONY: interop
interop: runner ## real clients against one node and against three; CLIENT=suites LIST=1
	@$(BINARIES) $(SUITES)

.PHONY: failover
failover: runner ## real processes under load and faults, as root; ONLY=suites RUNS=n SEED=n LIST=1
	@$(BINARIES) $(SUITES) -state='$(STATE)'

.PHONY: long
long: runner ## backlog, reclamation, catching up, member replacement and random searches at full size; ONLY=suites LIST=1
	@$(BINARIES) $(SUITES)

.PHONY: fuzz
fuzz: runner ## every fuzz target for T (default 30s) each; ONLY=targets or packages LIST=1
	@$(SUITES) -for=$(T)

.PHONY: soak
soak: runner ## a protected pair under load and faults for T (default 1h), which must leak nothing; SEED=n
	@$(BINARIES) $(SUITES) -for=$(T)

# The quick targets come first. Fuzzing comes last, because its findings are new files.
PRERELEASE := test rest lint device macos cost race failover long interop soak simulate fuzz

# The targets that this one runs must not inherit its variables. Each commit gets new seeds.
.PHONY: prerelease
prerelease: ## run every test on the last commit, and continue after a failure; ONLY=targets
	@unset MAKEFLAGS MAKEOVERRIDES ONLY CLIENT LIST JOBS RUNS SEED T UNDERSTUDY_BINARY UNDERSTUDY_POWERCUT_BINARY; \
	commit=$$(git rev-parse HEAD); failed=; \
	unchanged() { [ "$$(git rev-parse HEAD; git status --porcelain)" = $$commit ] || { echo "the working tree differs from $$commit"; exit 1; }; }; \
	for target in $$(echo '$(or $(ONLY),$(PRERELEASE))' | tr , ' '); do \
	  unchanged; \
	  seeds=; [ $$target != simulate ] || seeds="SEED=$$((16#$${commit:0:10})) SEEDS=2000 SHRINK=0"; \
	  $(MAKE) --no-print-directory $$target $$seeds || failed=$$failed,$$target; \
	done; \
	[ -z "$$failed" ] || { echo "not every target has passed; repeat the others with ONLY=$${failed#,}"; exit 1; }; \
	unchanged; echo "passed on $$commit: $(or $(ONLY),$(PRERELEASE))"

.PHONY: planted
planted: ## check that the tests find the bugs of cmd/internal/testing/planted/bugs.yaml; ONLY=bugs
	@GO=$(GO) $(GO) run ./cmd/internal/testing/planted $(ONLY)

.PHONY: mutate
mutate: ## list the small bugs in changed safety code that its package's tests miss; SINCE=commit (default main) SAMPLE=n SEED=n ONLY=paths FLAGS=
	@GO=$(GO) $(GO) run ./cmd/internal/testing/mutate -since='$(or $(SINCE),main)' -sample=$(or $(SAMPLE),0) -seed=$(or $(SEED),1) \
	  $(FLAGS) $(ONLY)

# Like the release that it is compared with, this binary is built without the compiler's profile.
.PHONY: cost
cost: ## count the work per message, against the last release or BEFORE=binary; ONLY=load
	@$(MAKE) --no-print-directory clients FOR=cost
	$(GO) test -tags interop ./interop/internal/cost -vet=off -count=1 -timeout 40m -v -run '/$(ONLY)' -before='$(abspath $(BEFORE))'

.PHONY: bench
bench: ## what the broker spends per message; ONLY=loads with commas between them, shapes, breadth, sidecar, recommended, limping, mqtt, fleet or huge; RUNS=n
	@$(MAKE) --no-print-directory clients FOR="bench $(if $(findstring mqtt,$(or $(ONLY),mqtt)),mosquitto)"
ifeq ($(ONLY),shapes)
	$(GO) test ./interop/bench -count=1 -timeout 60m -v -run Shapes -args -measure -rounds=$(or $(RUNS),5)
else ifeq ($(ONLY),sidecar)
	$(GO) test ./interop/bench -count=1 -timeout 30m -v -run Sidecar -args -measure -only=sidecar -rounds=$(or $(RUNS),15)
else ifeq ($(ONLY),recommended)
	$(GO) test ./interop/bench -count=1 -timeout 30m -v -run Recommended -args -measure -only=recommended -rounds=$(or $(RUNS),5)
else ifeq ($(ONLY),limping)
	$(GO) test ./interop/bench -count=1 -timeout 30m -v -parallel 4 -run Limping -args -measure -only=limping
else ifeq ($(ONLY),fleet)
	$(GO) test ./interop/bench -count=1 -timeout 30m -v -run 'ALargeFleet|DuringAFlood' -args -measure -only=fleet
else ifeq ($(ONLY),breadth)
	$(GO) test ./interop/bench -count=1 -timeout 90m -v -run Breadth -args -measure -only=breadth
else ifeq ($(ONLY),huge)
	$(GO) test -tags interop ./interop/faults/memory -count=1 -timeout 180m -v -skip WhateverItHasAdmitted
else ifeq ($(ONLY),mqtt)
	$(GO) test ./interop/bench -count=1 -timeout 60m -v -run MQTT -args -measure -rounds=$(or $(RUNS),3)
else
	$(GO) test ./interop/bench -count=1 -timeout 180m -v -args -measure $(if $(ONLY),-only=$(ONLY)) $(if $(RUNS),-rounds=$(RUNS))
endif

# The black-box tests' dependencies other than Go, by client family: a command or a file, and the Debian package that brings it.
# The default is the families that make rest runs.
FOR ?= amqp091go goamqp pika amqplib rhea page ldap mosquitto-clients
NEEDS_witness := ip:iproute2 nsenter:util-linux haproxy:haproxy
NEEDS_operator := ip:iproute2 nsenter:util-linux openssl:openssl
NEEDS_haproxy := $(NEEDS_witness) openssl:openssl
NEEDS_sidecar := ip:iproute2 nft:nftables
NEEDS_cost := valgrind:valgrind
NEEDS_all := etcd:etcd-server haproxy:haproxy strace:strace promtool:prometheus openssl:openssl
NEEDS_pika := python3:python3 ensurepip:python3-venv
NEEDS_ldap := /usr/sbin/slapd:slapd ldapmodify:ldap-utils
NEEDS_bench := haproxy:haproxy ip:iproute2 nft:nftables setpriv:util-linux etcd:etcd-server strace:strace $(NEEDS_pika) $(NEEDS_ldap)
NEEDS_differential := /usr/lib/rabbitmq:rabbitmq-server
NEEDS_mosquitto := /usr/sbin/mosquitto:mosquitto
NEEDS_mosquitto-clients := mosquitto_pub:mosquitto-clients
NEEDS_amqplib := node:nodejs npm:npm
NEEDS_lint := $(NEEDS_pika) $(NEEDS_amqplib)
NEEDS_rhea := $(NEEDS_amqplib)
NEEDS_page := chromium:chromium $(NEEDS_amqplib)
NEEDS_samba := ip:iproute2 /usr/sbin/samba:samba /usr/share/samba/setup/provision.ldif:samba-ad-provision \
  /usr/lib/*/samba/ldb/samba_dsdb.so:samba-dsdb-modules /usr/lib/*/samba/vfs/acl_xattr.so:samba-vfs-modules
NEEDS_aiopika := $(NEEDS_pika)
NEEDS_ansible := $(NEEDS_pika)
NEEDS_migration := $(NEEDS_pika) $(NEEDS_differential)
NEEDS_kombu := $(NEEDS_pika)
NEEDS_php := php:php-cli /usr/share/php/PhpAmqpLib/autoload.php:php-amqplib
NEEDS_bunny := ruby:ruby /usr/share/doc/ruby-bunny:ruby-bunny
NEEDS_librabbitmq := gcc:gcc /usr/include/stdio.h:libc6-dev /usr/include/amqp.h:librabbitmq-dev
# pip compiles Proton's C library.
NEEDS_proton := $(NEEDS_pika) gcc:gcc /usr/include/stdio.h:libc6-dev /usr/include/python3*/Python.h:python3-dev
# Debian's own cargo is too old for lapin; cargo-web, with which Debian builds browsers, is newer.
NEEDS_lapin := cargo:cargo-web
NEEDS_java := javac:default-jdk-headless mvn:maven
NEEDS_identity := $(NEEDS_pika) $(NEEDS_amqplib) $(NEEDS_java)
NEEDS_manual := $(NEEDS_ldap) $(NEEDS_pika) $(NEEDS_java) curl:curl $(NEEDS_mosquitto-clients)
NEEDS_stomp := $(NEEDS_pika) $(NEEDS_java) $(NEEDS_page)
NEEDS_mqtt := $(NEEDS_stomp) $(NEEDS_mosquitto-clients)
NEEDS_stacks := $(NEEDS_proton) $(NEEDS_amqplib) $(NEEDS_java) $(NEEDS_php) haproxy:haproxy
NEEDS_javav10 := $(NEEDS_java)
NEEDS_tracing := $(NEEDS_pika) $(NEEDS_amqplib) $(NEEDS_java)
NEEDS_streams := $(NEEDS_pika) $(NEEDS_java)
NEEDS_compose := docker-compose:docker-compose openssl:openssl $(NEEDS_pika)
NEEDS_kubernetes := ip:iproute2 nsenter:util-linux openssl:openssl
NEEDS_release := python3:python3 rpm:rpm lintian:lintian systemd-analyze:systemd ip:iproute2
# rabbitmqadmin v2 is built from its crate, as lapin is.
NEEDS_tools := $(NEEDS_lapin) gcc:gcc /usr/include/stdio.h:libc6-dev check_rabbitmq_server:nagios-plugins-rabbitmq rabbitmqadmin:rabbitmq-server /usr/lib/rabbitmq:rabbitmq-server python3:python3 java:default-jre-headless mvn:maven

.PHONY: clients
clients:
	@missing=; \
	for need in $(NEEDS_all) $(foreach family,$(FOR),$(NEEDS_$(family))); do \
	  what=$${need%%:*}; \
	  case $$what in \
	    /*) [ -e $$what ] ;; \
	    ensurepip) python3 -c 'import ensurepip, venv' 2>/dev/null ;; \
	    *) command -v $$what >/dev/null ;; \
	  esac || missing="$$missing $${need##*:}"; \
	done; \
	if [ -n "$$missing" ]; then $(MAKE) --no-print-directory apt APT="$$missing"; fi

.PHONY: apt
apt:
	@as=; if [ "$$(id -u)" != 0 ]; then as=sudo; fi; \
	$$as apt-get -o Acquire::Retries=3 update -q && DEBIAN_FRONTEND=noninteractive $$as apt-get -o Acquire::Retries=3 install -qy --no-install-recommends $(APT)
