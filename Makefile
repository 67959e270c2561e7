SHELL := /bin/bash
.DEFAULT_GOAL := help

# Only make release omits the commit.
VERSION ?= $(shell cat VERSION)$(addprefix +,$(shell git describe --always --dirty --exclude '*' 2>/dev/null))
GO      ?= go
FUZZTIME ?= 5s
# Further flags for go test, such as -v, -update or -seed=7.
FLAGS :=

# All targets, and the tests that build programs, use the same flags. Each package is then compiled once.
# make check runs vet.
export CGO_ENABLED := 0
export GOFLAGS := $(sort $(shell $(GO) env GOFLAGS 2>/dev/null) -trimpath -vet=off)

# All packages except the end-to-end tests, which need the binary. Only targets that use the list compute it.
PRODUCT = $(shell $(GO) list -e -find ./... | grep -vE '/test(/harness)?$$')

.PHONY: help build dev cluster chat docs check test test-short test-sim test-sdk test-faults test-deploy battery promises chaos soak
.PHONY: chart-test monitor-test backup-test image release bench bench-compare bench-tier mutants fuzz rename-module clean

help: ## list the targets
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# go build -v prints each package that it compiles. All other lines are downloads or errors.
build: ## build the program bin/mainstem
	@echo "Building bin/mainstem. The first build compiles about 700 packages and takes a few minutes."
	@set -o pipefail; $(GO) build -v -ldflags "-s -w -X main.version=$(VERSION)" -o bin/mainstem ./cmd/mainstem 2>&1 | \
	  while IFS= read -r line; do \
	    if [[ $$line == *[[:space:]:]* ]]; then echo "$$line" >&2; \
	    elif (( ++count % 25 == 0 )); then echo "  $$count packages after $$SECONDS s: $$line"; fi; \
	  done

dev: build ## run one node on http://127.0.0.1:4437; its data is deleted at the end
	@exec bin/mainstem dev

cluster: build ## run three nodes on http://127.0.0.1:4437, :4447 and :4457 with data in .data; Ctrl-C stops them
	@exec deploy/cluster.sh

chat: build ## run the chat of examples/chat on http://127.0.0.1:3000, with a node; installs its npm packages
	@examples/setup.sh
	@cd examples/chat && PATH="$(CURDIR)/bin:$$PATH" exec npm start --silent

docs: ## generate docs/command-line.md, docs/configuration.md and the pages of the Helm chart
	@for page in command-line configuration; do \
	  $(GO) run ./cmd/mainstem docs $$page > docs/$$page.md.new && mv docs/$$page.md.new docs/$$page.md || exit 1; \
	done
	$(GO) run ./deploy/helm/gen

VULNERABILITIES := https://vuln.go.dev
GOLANGCI_LINT   := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.12.2
check: ## check the format of the code, run the linters, and search for known vulnerabilities
	@unformatted=$$(find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | xargs -0 gofmt -l); \
	if [ -n "$$unformatted" ]; then echo "not gofmt-clean:"; echo "$$unformatted"; exit 1; fi
	$(GO) run $(GOLANGCI_LINT) run --timeout 20m ./...
	sdk/check.sh
	@if curl -fsS -m 5 -o /dev/null $(VULNERABILITIES)/index/db.json 2>/dev/null; then \
	  $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...; \
	else echo "govulncheck was skipped: $(VULNERABILITIES) is not reachable"; fi

TEST := test/quiet.sh $(GO) test

# Runs the end-to-end tests in a directory: $(call suite,DIRECTORY,FLAGS). Without a list of packages, go test does not
# hide what a passing package prints, so the lines of harness.Skip are visible.
suite = $(TEST) -C $(1) $(2) $(FLAGS)

# A command prefix that creates new namespaces, or nothing if this user cannot create them.
unshare = $(shell unshare $(1) --propagation private true 2>/dev/null && echo unshare $(1) --propagation private)

# The slowest packages start first. Many tests wait, so one more package runs than there are processors. Other targets
# run all tests of the omitted packages.
SIMULATION := ./test/sim
test: build ## run the tests of all packages and the end-to-end tests; installs the programs that they need
	@$(TEST) -timeout 20m -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) ./cmd/mainstem $(SIMULATION) \
	  $(filter-out %/test/sim %/test/apps %/test/s3 %/test/attack,$(PRODUCT)) $(FLAGS)
	@$(MAKE) --no-print-directory -o build battery
	@printf 'skip\t%s\n' "faults, attacks and deployment: make test-faults and make test-deploy run these suites"
	@printf 'skip\t%s\n' "the npm package: make test-sdk runs its suite"

test-sim: ## run the simulation of whole clusters; make test includes it
	@$(TEST) -timeout 30m ./test/sim $(FLAGS)

test-sdk: build ## test the npm package and its adapters against three nodes; installs Node.js 24 if necessary
	@node=$$(sdk/setup.sh node) && "$$node" --test-reporter=spec $(FLAGS) sdk/test/all.ts

# make test-faults runs these slow end-to-end tests of failures, restarts and the tier.
FAULTS := InstallSnapshot|ScrubFindsDamage|FullDisks|OneFullDisk|Kill(SingleNode|AllNodes|Leader)|FailoverTime|Overload
FAULTS := $(FAULTS)|FrozenLeader|Rolling|Promises|Stop(AllNodes|WaitsForQuorum)|ShutdownLeader|RecoverLost|Resync
FAULTS := ^Test($(FAULTS)|TheTier|ARecoveredCluster|ARestoredCluster|ABackupKeeps)

# harness.Parallel limits how many tests run at the same time.
battery: build ## run the end-to-end tests with the binary; make test includes them
	@test/setup.sh
	@$(call suite,test,-e2e -timeout 40m -parallel 100 -skip '$(FAULTS)')
	@test/s3/setup.sh >/dev/null
	@$(MAKE) --no-print-directory -j 2 --output-sync apps-suite s3-suite

# Both suites wait for much of their time.
.PHONY: apps-suite s3-suite
apps-suite:
	@$(call suite,test/apps,-e2e -timeout 20m)
s3-suite:
	@$(call suite,test/s3,-e2e -timeout 20m -parallel 8)

# make test-faults includes this test.
promises: build ## test that programs and data of all releases work; FLAGS=-update records a new release
	@$(call suite,test,-e2e -timeout 20m -parallel 100 -run '^TestPromises$$')

# In a new mount namespace, the disks of the tests disappear even if the run is killed.
OWN_MOUNTS = -exec '$(call unshare,--mount)'

test-faults: build ## run attacks, and faults of disks, networks and machines, each for a short time
	@test/setup.sh && test/chaos/setup.sh
	@$(call suite,test,-e2e -timeout 40m -parallel 100 -run '$(FAULTS)')
	@$(call suite,test/attack,-e2e -timeout 20m)
	@$(call suite,test/chaos,$(OWN_MOUNTS) -e2e -timeout 10m)

chaos: build ## run the fault tests (25 minutes); FLAGS=-seed=NUMBER repeats a run
	@test/chaos/setup.sh
	@$(call suite,test/chaos,$(OWN_MOUNTS) -e2e -soak -timeout 60m -v)

SEEDS ?= 1000
soak: build ## run attacks, a million expiring runs, SEEDS (1000) simulations of 10 s of CPU time, and a tier of 10 GiB
	test/setup.sh
	$(GO) test -p 1 -count=1 -timeout 40m -v ./test/attack ./test/apps -e2e -soak
	$(GO) test -count=1 -timeout 60m -v -run '^TestExpiredRunsLeaveNothing$$' ./test -e2e -soak
	$(GO) test -count=1 -timeout 0 -v -run '^Test(GuaranteesHold|CompactionKeepsTheRows|RulesHold)UnderRandomFaults$$' \
	  ./test/sim -seeds $(SEEDS)
	$(GO) test -count=1 -timeout 3h -parallel 8 -v ./test/s3 -e2e -soak

mutants: build ## check that the tests detect deliberate bugs, and write the table in docs/design/testing.md
	@test/setup.sh && test/chaos/setup.sh
	@$(call suite,test/mutants,$(OWN_MOUNTS) -timeout 60m -tags mutants -v -run '^TestMutants$$')

# The tests of the chart and of monitoring mostly wait, and each suite has its own network, so they run at the same
# time. Their programs are installed first, because apt runs only once at a time. The release needs the real network.
# MEANWHILE names a further target for this time.
test-deploy: build ## test the release, the chart, monitoring and a large backup; the first run builds Kubernetes
	@test/deploy/monitor/setup.sh >/dev/null
	@$(call suite,test/deploy,-timeout 20m -run TestMakeRelease -tools "$$(test/deploy/setup.sh)")
	@$(MAKE) --no-print-directory -o build -j 3 --output-sync chart-test monitor-test backup-test $(MEANWHILE)

# The tests with Kubernetes need fixed ports and addresses.
ISOLATED = $(call unshare,--mount --net --pid --fork --mount-proc --kill-child)
chart-test: build ## test the Helm chart with the controllers of Kubernetes
	@$(call suite,test/deploy,-exec '$(ISOLATED)' -isolated=$(if $(ISOLATED),true,false) -timeout 30m \
	  -skip TestMakeRelease -tools "$$(test/deploy/setup.sh)")

OWN_NETWORK = -exec "$(call unshare,--mount --net) sh -c 'ip link set lo up 2>/dev/null; exec \"\$$@\"' sh"
monitor-test: build ## test alerts, dashboard and metrics with Prometheus, the compose file and the image
	@$(call suite,test/deploy/monitor,$(OWN_NETWORK) -timeout 15m -tools "$$(test/deploy/monitor/setup.sh)")

backup-test: build ## test a backup of one gigabyte
	@$(call suite,test,-e2e -timeout 20m -run '^TestBackupAndRestore$$' -backup-mb 1024)

image: ## build the image mainstem:dev with docker, podman or buildah; PARTS=host downloads no base image
	VERSION=$(VERSION) deploy/image.sh

release: ## build programs, packages, image, chart and npm package in dist; docs/releases.md explains PLATFORMS, REGISTRY and PUSH
	@deploy/release.sh

# ROUNDS replaces the number of rounds. Each round of make bench takes about seven minutes.
benchmark = $(call suite,test/bench,-v -timeout 3h $(addprefix -rounds=,$(ROUNDS)) $(1))
bench: build ## install other servers, measure for half an hour, and write docs/benchmarks.md; ROUNDS=7 is more exact; ROWS=pattern only prints these loads
	test/bench/setup.sh
	@$(call benchmark,-e2e -run '^TestBenchmarks$$/($(ROWS))')

bench-compare: build ## compare the speed with another version (30 minutes): make bench-compare BASELINE=path/to/mainstem
	@test -x "$(BASELINE)" || { echo "usage: make bench-compare BASELINE=path/to/mainstem [ROWS=pattern]"; exit 1; }
	@$(call benchmark,-run '^TestCompareWithBaseline$$/($(ROWS))' -baseline "$(abspath $(BASELINE))")

bench-tier: build ## compare the speed of appends with and without tiered storage (15 minutes)
	@$(call benchmark,-e2e -run '^TestCompareWithTier$$/$(ROWS)')

test-short: ## run the tests of all packages without the slow ones
	@$(TEST) -short $(PRODUCT) $(FLAGS)

fuzz: ## run each fuzz test for FUZZTIME (5s)
	@set -euo pipefail; \
	for package in $(PRODUCT); do \
	  for target in $$($(GO) test -list '^Fuzz' $$package | grep '^Fuzz' || true); do \
	    echo "== $$package $$target"; \
	    $(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$package; \
	  done; \
	done

# An import line contains only an optional name, the path in quotes and an optional comment.
rename-module: ## change the module path: make rename-module MODULE=example.org/mainstem
	@test -n "$(MODULE)" || { echo "usage: make rename-module MODULE=example.org/mainstem"; exit 1; }
	@old=$$($(GO) list -m) && $(GO) mod edit -module "$(MODULE)" && \
	find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | OLD="$$old" NEW="$(MODULE)" \
	  xargs -0 perl -pi -e 's{^((?:import )?\s*(?:[\w.]+ )?")\Q$$ENV{OLD}\E(?=[/"][^,]*$$)}{$$1$$ENV{NEW}}' && \
	find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | xargs -0 gofmt -w && \
	OLD="$$old" NEW="$(MODULE)" perl -pi -e \
	  's{(?<=["`])\Q$$ENV{OLD}\E(?=/)|(?<=-require |-replace )\Q$$ENV{OLD}\E(?=[=@])}{$$ENV{NEW}}g' docs/guides/go.md && \
	echo "the module is now $(MODULE); it was $$old"

clean: ## delete bin, dist and .data
	rm -rf bin dist sdk/dist .data
