SHELL := /bin/bash
.DEFAULT_GOAL := help

# Only make release omits the commit.
VERSION ?= $(shell cat VERSION)$(addprefix +,$(shell git describe --always --dirty --exclude '*' 2>/dev/null))
GO      ?= go
FUZZTIME ?= 5s
# Further flags for go test, such as -v, -update or -seed=7.
FLAGS :=
# A suite's target runs all its tests. TIER=ci runs only those of CI, and TIER=release at least all others.
TIER :=
$(if $(filter-out ci release,$(TIER))$(word 2,$(TIER)),$(error TIER is $(TIER); use ci or release, or omit it))
ONLY_CI := $(filter ci,$(TIER))
RELEASE_FLAG := $(if $(ONLY_CI),,-release)

# All targets, and the tests that build programs, use the same flags. Each package is then compiled once.
# make check runs vet, and nothing reads debug information.
BUILD_FLAGS := -trimpath -vet=off -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out $(BUILD_FLAGS),$(shell $(GO) env GOFLAGS 2>/dev/null)) $(BUILD_FLAGS)

.PHONY: help help-all build dev cluster chat docs check test test-all test-ci release-check test-tools promises newest chaos soak mutants fuzz
.PHONY: image release bench bench-limits bench-compare bench-tier bench-appends bench-turns bench-runs bench-deploys bench-long bench-python rename-module clean

EVERYDAY := build dev cluster chat test check docs test-tools test-ci release-check clean help-all
describe = awk -F':.*\#\# ' '/^$(1):.*\#\# /{printf "  make %-20s %s\n", $$1, $$2}' Makefile
help:
	@$(foreach target,$(EVERYDAY),$(call describe,$(target));)
help-all: ## list all targets: single suites, soak tests, benchmarks and releases
	@$(call describe,[a-z0-9-]+)
	@echo "Durations are for two cores. TIER=ci limits a suite to the tests that CI runs."

# go build -v prints each package that it compiles. All other lines are downloads or errors.
build: ## build the program bin/mainstem
	@command -v $(firstword $(GO)) >/dev/null || { echo "go is missing; install Go 1.26" >&2; exit 1; }
	@echo "Building bin/mainstem. The first build compiles about 700 packages and takes a few minutes."
	@set -o pipefail; $(GO) build -v -ldflags "-s -w -X main.version=$(VERSION)" -o bin/mainstem ./cmd/mainstem 2>&1 | \
	  while IFS= read -r line; do \
	    if [[ $$line == *[[:space:]:]* ]]; then echo "$$line" >&2; \
	    elif (( ++count % 25 == 0 )); then echo "  $$count packages after $$SECONDS s: $$line"; fi; \
	  done

dev: build ## run one node on http://127.0.0.1:4437; its data is deleted at the end
	@exec bin/mainstem dev

cluster: build ## run three nodes on ports 4437, 4447 and 4457, with data in .data
	@exec deploy/cluster.sh

chat: build ## run examples/chat on http://127.0.0.1:3000, with a node
	@examples/setup.sh chat
	@cd examples/chat && PATH="$(CURDIR)/bin:$$PATH" exec env -u DS_URL npm start --silent

docs: ## regenerate the reference pages and the Helm values from the code
	@for page in command-line configuration errors; do \
	  $(GO) run ./cmd/mainstem docs $$page > docs/$$page.md.new && mv docs/$$page.md.new docs/$$page.md || exit 1; \
	done
	"$$(sdk/js/setup.sh node)" sdk/js/reference/write.ts
	$(GO) run ./deploy/helm/gen
	$(GO) test ./internal/conditions -run Reference -update
	$(GO) test ./test/manual -run '^TestTablesOfChatRoutes' -update
	sdk/python/run.sh python tests/reference.py

VULNERABILITIES := https://vuln.go.dev
.PHONY: check-go check-js check-python
check: check-go check-js check-python ## run the formatters, linters, type checkers and govulncheck
check-js:
ifneq ($(TIER),release)
	sdk/js/check.sh
endif
ifndef ONLY_CI
	sdk/js/node_modules/.bin/tsc --project sdk/js/test
endif
check-python:
	sdk/python/run.sh ./check.sh
# test/bench/load imports the clients of etcd and NATS. CI omits the two linters that would analyse all their source.
check-go:
	@unformatted=$$(find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | xargs -0 gofmt -l); \
	if [ -n "$$unformatted" ]; then echo "not gofmt-clean:"; echo "$$unformatted"; exit 1; fi
	test/golangci-lint.sh run --timeout 70m ./...
	cd test/bench/load && ../../golangci-lint.sh run --timeout 70m $(if $(ONLY_CI),--disable govet --disable staticcheck) ./...
	@if curl -fsS -m 5 -o /dev/null $(VULNERABILITIES)/index/db.json 2>/dev/null; then \
	  $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...; \
	else echo "govulncheck was skipped: $(VULNERABILITIES) is not reachable"; fi

TEST := test/quiet.sh $(GO) test

# The tests of packages have small heaps. With the default of Go, some spend a third of their time in the garbage collector.
PACKAGE_TEST := GOGC=300 $(TEST)

# Runs the end-to-end tests in a directory: $(call suite,DIRECTORY,FLAGS). Without a list of packages, go test does not
# hide what a passing package prints, so the lines of harness.Skip are visible.
suite = $(TEST) -C $(1) $(2) $(FLAGS)

# The folders of make test-e2e.
E2E := test/e2e test/clients test/fsyncs test/subscriptions
# Runs some of them at the same time: $(call suites,DIRECTORIES,FLAGS). They share the slots of harness.Parallel.
suites = +$(MAKE) --no-print-directory --keep-going -j $(addprefix suite@,$(subst /,@,$(1))) SUITE_FLAGS='$(2)'
suite@%:
	@$(call suite,$(subst @,/,$*),$(SUITE_FLAGS))

# A command prefix that creates new namespaces, or nothing if this user cannot create them.
unshare = $(shell unshare $(1) --propagation private true 2>/dev/null && echo unshare $(1) --propagation private)

PRODUCT = $$($(GO) list ./... | grep -vE '/test(/|$$)')
.PHONY: quick-go quick-nodes quick-manual
test: build ## run the quick tests, without root (about five minutes)
	@test/conformance/setup.sh
	@echo "Testing all packages, a short simulation, the conformance suite, a failover and the README."
	@test/run.sh quick
# The other packages in test take long to compile, and have few quick tests. make test-go runs those.
# Many tests wait for timers, so more packages run at once than there are cores.
quick-go:
	@$(PACKAGE_TEST) -short -timeout 20m -p $$(($$(getconf _NPROCESSORS_ONLN) + 2)) \
	  ./test/sim ./test/public ./test/source $(PRODUCT) $(FLAGS)
quick-nodes:
	@$(call suites,test/e2e test/clients,-e2e -short -timeout 20m)
quick-manual:
	@$(call suite,test/manual,-e2e -short -timeout 20m)

test-tools: ## install what the next two need, with apt-get and micromamba
	@test/tools.sh $(TIER)

.PHONY: npm-packages test-go test-source test-e2e test-sim test-race test-apps test-sdk test-python test-python-versions test-s3
.PHONY: test-attack test-conformance test-chaos test-manual test-promises test-chart test-monitor test-release
test-ci: build npm-packages ## run what CI runs after make test (as root, about 25 minutes)
	@test/run.sh ci

release-check: build npm-packages ## run the slow suites that CI omits (as root, over an hour)
	@CI=true test/run.sh release

test-all: build npm-packages ## run both tiers except make test, and skip the tests that this machine cannot run
	@test/run.sh ci; status=$$?; test/run.sh release && exit $$status

npm-packages:
	@test/setup.sh

# The suites wait for each other's slots, so the limit of one covers nearly the whole run. Each step has its own.
SHARED_TIMEOUT := -timeout 70m

# Runs some tests of a folder, beside other suites: $(call shared,DIRECTORY,FLAGS).
shared = $(call suite,$(1),-e2e $(RELEASE_FLAG) $(SHARED_TIMEOUT) $(2))

# A Go test chooses its tier by calling testing.Short or harness.ReleaseTier. These find such tests, so that a tier does not
# repeat the one before it: $(call tests_with,FUNCTION,PATHSPEC) is a -run flag, and packages_with lists their packages.
files_with = $(filter %_test.go,$(shell git grep --untracked -lF $(1) -- $(2)))
packages_with = $(patsubst %/,./%,$(sort $(dir $(files_with))))
tests_with = -run "^($(shell awk -F'[^A-Za-z0-9_]' '/^func /{name = $$2} /$(1)/ && name ~ /^Test/{print name}' $(files_with) </dev/null | \
  paste -sd '|' -))\b"
OMIT_CI = $(if $(filter release,$(TIER)),$(call tests_with,ReleaseTier,test))

product_tests_with = $(call tests_with,$(1),':!test') $(call packages_with,$(1),':!test')
# These folders in test have their own suites in CI, which include their unit tests.
OWN_SUITES := $(E2E) $(addprefix test/,applications apps attack chaos deploy manual promises sim)
test-go: ##   the Go unit tests, including the slow ones
ifneq ($(TIER),release)
	@$(PACKAGE_TEST) $(SHARED_TIMEOUT) $(if $(ONLY_CI),$(call product_tests_with,testing.Short),$(PRODUCT)) $(FLAGS)
	@$(PACKAGE_TEST) $(SHARED_TIMEOUT) $(filter-out $(addprefix %/,$(OWN_SUITES)),$(shell $(GO) list ./test/...)) $(FLAGS)
endif
ifndef ONLY_CI
	@$(PACKAGE_TEST) $(SHARED_TIMEOUT) $(call product_tests_with,ReleaseTier) -release $(FLAGS)
endif

test-source: ##   that the code compiles for macOS, under another module path, and with each mutant
	@$(PACKAGE_TEST) $(SHARED_TIMEOUT) ./test/source ./test/mutants $(RELEASE_FLAG) $(FLAGS)

test-e2e: build npm-packages ##   the program with kills, full disks and other clients
	@$(call suites,$(E2E),-e2e=rest $(RELEASE_FLAG) $(OMIT_CI) -skip ^TestConformance $(SHARED_TIMEOUT))

test-conformance: build npm-packages ##   the conformance suite at a single node and at a follower
	@$(call suite,test/clients,-e2e=rest $(RELEASE_FLAG) -run ^TestConformance $(SHARED_TIMEOUT))

test-manual: build npm-packages ##   the commands and names in the manual
	@$(call suite,test/manual,-e2e=rest $(RELEASE_FLAG) -skip ^TestPreviousManual $(SHARED_TIMEOUT))

test-sim: ##   the whole simulation
	@$(PACKAGE_TEST) -timeout 70m ./test/sim $(FLAGS)

# Go 1.26's detector crashes in synctest bubbles (docs/design/testing.md). Drop the toolchain when go.mod requires 1.27.
RACE_TOOLCHAIN := go1.27.5
# The detector needs cgo. The tag keeps the zstd of the program, so Pebble does not compile the one in C.
RACE_ENV := CGO_ENABLED=1 GOTOOLCHAIN=$(RACE_TOOLCHAIN)
RACE := -race -tags pebblegozstd
# The packages that start goroutines or synchronise them, and the public tests of client and embed.
CONCURRENT = $(sort $(dir $(shell grep -rlE --include='*.go' --exclude='*_test.go' \
  --exclude-dir={test,testdata,node_modules} '^[[:space:]]+go |\.Go\b|"sync(/atomic)?"' .))) ./test/public
race = $(RACE_ENV) $(PACKAGE_TEST) $(RACE) -short $(SHARED_TIMEOUT) $(1) $(FLAGS)
# The detector slows Raft tenfold, and Pebble more. So CI omits the long fault and load scenarios of consensus, and takes from
# fsm and httpapi only tests with concurrent readers. The release tier races them all.
LONG_RACES := Slow|Disk|Load|ReplacedLeader|WritesFail|Idle|Large|Damaged|MemberReturns|CannotCommit
READER_RACES := SSE|Live|Poll|FanOut|Consume|Watch|During|Applied|Stale|CacheNever
test-race: ##   the quick tests of concurrent packages under the race detector; needs a C compiler
ifdef ONLY_CI
	@$(call race,./fsm ./httpapi -run '$(READER_RACES)' -skip 'MissesNoChange|TrimDuring')
	@$(call race,./cluster/consensus -skip '$(LONG_RACES)')
	@$(call race,./httpapi/live ./client ./test/public)
else
	@$(call race,$(CONCURRENT))
endif

test-apps: build npm-packages ##   the examples and the console, in Node.js and Chromium
	@$(call shared,test/apps,$(OMIT_CI))

# A test that fails can leave its model running, so Node.js must not wait for an empty event loop.
test-sdk: build ##   the npm package and its adapters against three nodes
	@node=$$(sdk/js/setup.sh node) && "$$node" --test-reporter=spec --test-force-exit $(FLAGS) sdk/js/test/all.ts $(TIER)

test-python: build ##   the Python package against three nodes
	@sdk/python/run.sh pytest -q $(if $(TIER),-p tiers --tier=$(TIER)) $(FLAGS)
test-python-versions: build ##   a few of these tests with the oldest and the newest Python
	@sdk/python/run.sh ./versions.sh $(FLAGS)

test-promises: build npm-packages ##   the stored data of all releases; the upgrade, the rollback and the programs of the previous one
	@$(call suites,test/promises test/applications,-e2e $(RELEASE_FLAG) $(OMIT_CI) $(SHARED_TIMEOUT))
	@$(call shared,test/manual,-run '^TestPreviousManual$(if $(filter release,$(TIER)),WithItsLibraries)')

test-s3: build ##   tiered storage and backups with four S3 servers, which it installs; SERVERS=all also runs the faults with each
	@test/s3/setup.sh
	@$(call shared,test/s3)
ifeq ($(SERVERS),all)
	@for server in Garage MinIO SeaweedFS; do $(call shared,test/s3,-server $$server -skip EachServer) || exit; done
endif

test-attack: build ##   attacks by clients with few rights, each for a short time
	@$(call shared,test/attack,$(OMIT_CI))

# In a new mount namespace, the disks of the tests disappear even if the run is killed.
OWN_MOUNTS = -exec '$(call unshare,--mount)'
test-chaos: build ##   faults of disks, networks and machines, each for a short time
	@$(call shared,test/chaos,$(OWN_MOUNTS) $(OMIT_CI))

# The tests with an API server need fixed ports.
ISOLATED = $(call unshare,--mount --net --pid --fork --mount-proc --kill-child)
test-chart: build ##   the Helm chart, and the manual's commands on a real Kubernetes
	@$(call suite,test/deploy,-exec '$(ISOLATED)' -isolated=$(if $(ISOLATED),true,false) -timeout 30m \
	  -skip TestMakeRelease $(RELEASE_FLAG) -tools "$$(test/deploy/setup.sh path)")
ifndef ONLY_CI
	@test/deploy/guide/run.sh $(FLAGS)
endif

OWN_NETWORK = -exec "$(call unshare,--mount --net) sh -c 'ip link set lo up 2>/dev/null; exec \"\$$@\"' sh"
test-monitor: build ##   alerts, dashboard and metrics with Prometheus, the compose file and the image
	@$(call suite,test/deploy/monitor,$(OWN_NETWORK) -timeout 20m -tools "$$(test/deploy/setup.sh path)")

# The release downloads its tools, so it needs the real network.
test-release: build ##   the files of a release
	@$(call suite,test/deploy,-timeout 20m -run TestMakeRelease -tools "$$(test/deploy/setup.sh path)")

promises: build ## test that the data of all releases opens; FLAGS=-update records a new release
	@$(call suite,test/promises,-e2e $(RELEASE_FLAG) $(SHARED_TIMEOUT) -run '^TestPromises')

newest: build ## run the tests of both packages with the newest versions of the frameworks, in a copy of the checkout (up to 45 minutes)
	@test/newest.sh python; status=$$?; test/newest.sh javascript && exit $$status

chaos: build ## run the fault tests (40 minutes); FLAGS=-seed=NUMBER repeats a run
	@$(call suite,test/chaos,$(OWN_MOUNTS) -e2e -soak -timeout 60m -v)

SOAKS := $(addprefix soak-,e2e steady everything promises attack apps deploys chats prompts transport recovery memory sim erases race s3)
.PHONY: $(SOAKS)
soak: ## list the long tests; docs/design/testing.md says which ones a change needs
	@echo "Run one of these targets:"; $(call describe,soak-[a-z0-9]+)

# go test runs one test at a time with -soak.
soak = $(GO) test -count=1 -timeout 90m -v -p 1 $(1) -e2e -soak $(FLAGS)
STEADY := '^Test(ExpiredRunsLeaveNothing|MessageIDsOutlastRetention|ErasesBesideASteadyLoad|AMemberReturnsFromTheLogAfterTenMinutes|TheLogFollowsAnAbsenceUnderRetention|WaitingTimersCostAnIdleNodeNothing)$$'
soak-e2e: build npm-packages ##   the end-to-end tests with a backup of 1 GiB and a snapshot of 2 GiB (about 20 minutes)
	$(call soak,$(addprefix ./,$(E2E)) -skip $(STEADY))
soak-steady: build ##   a million runs that expire, a million timers, two million message IDs, erases beside a steady load, and members that miss ten minutes or 2 GiB (about 40 minutes)
	$(call soak,./test/e2e -run $(STEADY))
soak-everything: build ##   an age limit, message IDs, a consumer group and live readers at half the peak rate (about 35 minutes)
	test/bench/setup.sh
	$(call soak,./test/bench -run TestEverythingOnLevelsOff)
soak-promises: build npm-packages ##   the upgrade from the previous release, with writers at full speed (about 15 minutes)
	$(call soak,./test/promises)
soak-attack: build ##   each attack for a minute, heavy loads, and a greedy user (about 25 minutes)
	$(call soak,./test/attack)
DEPLOYS := '^TestRuns'
soak-apps: build npm-packages ##   the examples, and the console with a million streams (about 15 minutes)
	$(call soak,./test/apps -skip $(DEPLOYS))
soak-deploys: build npm-packages ##   runs with deploys, kills and outages (about 35 minutes)
	$(call soak,./test/apps -run $(DEPLOYS))
soak-chats: build ##   random chats and long answers (15 minutes)
	node=$$(sdk/js/setup.sh node) && SOAK_SECONDS=600 "$$node" --test-force-exit sdk/js/test/public/chat-model.test.ts
	node=$$(sdk/js/setup.sh node) && SEEDS=$(or $(SEEDS),1000) "$$node" --test-force-exit sdk/js/test/long-answers.test.ts
# One of SEEDS stands for much less than one seed of these tests. Each seed of Python costs about five minutes.
seeds = $$((($(or $(SEEDS),1000) + $(1) - 1) / $(1)))
soak-prompts: build ##   the prompts of each framework after each fault (20 minutes)
	node=$$(sdk/js/setup.sh node) && SOAK_SEEDS=$(call seeds,100) "$$node" --test-force-exit sdk/js/test/public/same-prompts.test.ts
	SOAK_SEEDS=$(call seeds,500) sdk/python/run.sh pytest --timeout 0 -k 'same_prompts or others_crash'
	SOAK_SEEDS=$(call seeds,10) sdk/python/run.sh pytest tests/public/asgi/test_browser_input.py -k random
soak-transport: build ##   random chats in several tabs (5 minutes)
	node=$$(sdk/js/setup.sh node) && SOAK_SECONDS=300 "$$node" --test-force-exit sdk/js/test/public/shared-chat-model.test.ts
soak-recovery: ##   the loss of each file of a data directory (a minute)
	$(GO) test -count=1 -run TestLossOrOlderCopy ./node/recovery -soak
soak-memory: build ##   a node with 256 MiB (a little over 10 minutes)
	$(call soak,./test/bench -run TestANodeWith256MiB)
soak-sim: ##   simulations with SEEDS (200) seeds (35 minutes)
	$(GO) test -count=1 -timeout 0 -v -run 'UnderRandomFaults$$' ./test/sim -seeds $(or $(SEEDS),200)
soak-erases: ##   2,000 erases (3 minutes)
	$(GO) test -count=1 -timeout 1h -v -run TestErasesDoNotAgeANode ./test/sim -erases 2000
soak-race: ##   all unit tests under the race detector (about 45 minutes)
	$(RACE_ENV) $(GO) test -count=1 -timeout 90m $(RACE) $$($(GO) list ./... | grep -v '/test/sim$$')
	$(RACE_ENV) $(GO) test -count=1 -timeout 90m $(RACE) -short ./test/sim
soak-s3: build ##   a tier of 10 GiB, which needs 35 GiB of disk space (about 20 minutes)
	test/s3/setup.sh
	$(call soak,./test/s3 -parallel 8)

mutants: build npm-packages ## check that the tests detect deliberate bugs (about 20 minutes)
	@$(call suite,test/mutants,$(OWN_MOUNTS) -timeout 60m -tags mutants -v -run '^TestMutants$$')

image: ## build the image mainstem:dev with docker, podman or buildah; PARTS=host downloads no base image
	VERSION=$(VERSION) deploy/image.sh

release: ## build programs, packages, image, chart, wheels and npm packages in dist; docs/releases.md explains PLATFORMS, REGISTRY and PUSH
	@deploy/release.sh

# ROUNDS replaces the number of rounds.
benchmark = $(call suite,test/bench,-v -timeout 3h $(addprefix -rounds=,$(ROUNDS)) $(1))
bench: build ## install other servers, measure, and write docs/benchmarks.md (about two hours with the targets below, and then make bench-limits); ROUNDS=7 is more exact; SECTIONS=pattern writes only these sections; SECTIONS=Growth runs a load of 15 GB, which a whole run omits; ROWS=pattern only prints these loads
	test/bench/setup.sh
	@$(call benchmark,-e2e -run '^TestBenchmarks$$/($(ROWS))/($(SERVERS))' -sections '$(SECTIONS)')
	@test -n "$(ROWS)$(SECTIONS)" || { node=$$(sdk/js/setup.sh node) && ROUNDS= "$$node" sdk/js/test/first-token.bench.ts; }
	@test -n "$(ROWS)$(SECTIONS)" || $(MAKE) --no-print-directory bench-appends bench-turns bench-runs bench-deploys bench-long FLAGS=$(if $(FLAGS),--print)
	@test -n "$(ROWS)$(SECTIONS)$(FLAGS)" || $(MAKE) --no-print-directory bench-limits

# The tests that call harness.Speed.
LIMITS := FailoverTime RollingRestart ShutdownLeader InstallSnapshot OtherClientsWorkDuringAttacks LongHistory \
  ConsoleUnderLoad ReadersGetTheWillOfAKilledWriter ErasesBesideASteadyLoad ANodeWith256MiBCarries300Answers \
  AMemberReturnsFromTheLogAfterTenMinutes BatchesDrainABacklogTenTimesAsFast BatchesAcrossStreamsAreFourTimesAsFast \
  WaitingTimersCostAnIdleNodeNothing
bench-limits: build npm-packages ## check the limits of speed for failovers, returns, stops, attacks, erases, the tier, a small node, batch handlers, timers and the console (about 90 minutes, on a quiet machine)
	test/s3/setup.sh
	$(GO) test -count=1 -timeout 90m -v -p 1 ./test/e2e ./test/attack ./test/s3 ./test/apps ./test/bench -e2e -speed \
	  -run "^Test($$(echo $(LIMITS) | tr ' ' '|'))$$" $(FLAGS)

bench-appends: build ## compare the CPU time of append in both packages with the clients of NATS, and write this section of docs/benchmarks.md (four minutes)
	test/bench/setup.sh clients
	@node=$$(sdk/js/setup.sh node) && ROUNDS=$(ROUNDS) "$$node" sdk/js/test/appends.bench.ts $(FLAGS)

bench-turns: build ## compare a turn of a chat with Postgres, Redis and resumable-stream, and write this section of docs/benchmarks.md (six minutes); FLAGS=--print only prints it
	test/bench/setup.sh recipe
	@node=$$(sdk/js/setup.sh node) && ROUNDS=$(ROUNDS) "$$node" sdk/js/test/turns.bench.ts $(FLAGS)

bench-runs: build ## compare a run with tools with DBOS, and write this section of docs/benchmarks.md (three minutes)
	test/bench/setup.sh dbos
	@node=$$(sdk/js/setup.sh node) && ROUNDS=$(ROUNDS) "$$node" sdk/js/test/runs.bench.ts $(FLAGS)

bench-deploys: build npm-packages ## measure how soon a run continues after a hand-over and a kill, and write this section of docs/benchmarks.md (three minutes)
	@node=$$(sdk/js/setup.sh node) && ROUNDS=$(ROUNDS) "$$node" test/apps/deploys/bench.mjs $(FLAGS)

bench-long: build ## measure the CPU time to open an answer with 100 and with 1000 steps, and write this section of docs/benchmarks.md (a minute)
	@node=$$(sdk/js/setup.sh node) && ROUNDS=$(ROUNDS) "$$node" sdk/js/test/long-answers.bench.ts $(FLAGS)

bench-compare: build ## compare the speed with another version (about an hour): make bench-compare BASELINE=COMMIT, or the path of a program
	@test -n "$(BASELINE)" || { echo "usage: make bench-compare BASELINE=COMMIT|PROGRAM [ROWS=pattern] [SERVERS=pattern]"; exit 1; }
	@$(call benchmark,-run '^TestCompareWithBaseline$$/($(ROWS))/($(SERVERS))' -baseline "$(or $(realpath $(BASELINE)),$(BASELINE))")

bench-tier: build ## compare the speed of appends with and without tiered storage (15 minutes)
	@$(call benchmark,-e2e -run '^TestCompareWithTier$$/$(ROWS)')

bench-python: build ## measure the CPU time of a Python process that writes 500 answers at once, of a job, and the first token (two minutes)
	@sdk/python/run.sh python tests/bench.py
	@sdk/python/run.sh python tests/bench_jobs.py

fuzz: ## run each fuzz test for FUZZTIME (5s)
	@set -euo pipefail; \
	packages=$$($(GO) list ./...); \
	for package in $$packages; do \
	  targets=$$($(GO) test -list '^Fuzz' $$package); \
	  for target in $$(grep '^Fuzz' <<<"$$targets"); do \
	    echo "== $$package $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$package; \
	  done; \
	done

# An import line contains only an optional name, the path in quotes and an optional comment.
rename-module: ## change the module path, only in a copy to publish, because it breaks existing imports: make rename-module MODULE=example.org/mainstem
	@test -n "$(MODULE)" || { echo "usage: make rename-module MODULE=example.org/mainstem"; exit 1; }
	@old=$$($(GO) list -m) && $(GO) mod edit -module "$(MODULE)" && \
	find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | OLD="$$old" NEW="$(MODULE)" \
	  xargs -0 perl -pi -e 's{^((?:import )?\s*(?:[\w.]+ )?")\Q$$ENV{OLD}\E(?=[/"][^,]*$$)}{$$1$$ENV{NEW}}' && \
	find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | xargs -0 gofmt -w && \
	OLD="$$old" NEW="$(MODULE)" perl -pi -e \
	  's{(?<=["`])\Q$$ENV{OLD}\E(?=/)|(?<=-require |-replace )\Q$$ENV{OLD}\E(?=[=@])}{$$ENV{NEW}}g' docs/guides/go.md && \
	echo "the module is now $(MODULE); it was $$old"

clean: ## delete bin, dist and .data
	rm -rf bin dist sdk/js/dist .data
