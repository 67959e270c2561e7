SHELL := /bin/bash
.DEFAULT_GOAL := help

# Only make release omits the commit.
VERSION ?= $(shell cat VERSION)$(addprefix +,$(shell git describe --always --dirty --exclude '*' 2>/dev/null))
GO      ?= go
FUZZTIME ?= 5s
# Further flags for go test, Node.js or pytest, such as -v or -update.
FLAGS :=

# All targets, and the tests that build programs, use the same flags. Each package is then compiled once.
# make check runs vet, and nothing reads debug information.
BUILD_FLAGS := -trimpath -vet=off -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out $(BUILD_FLAGS),$(shell $(GO) env GOFLAGS 2>/dev/null)) $(BUILD_FLAGS)

.PHONY: help build dev cluster chat docs check check-go check-js check-python test test-tools
.PHONY: promises newest mutants fuzz bench image release rename-module clean

help:
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' Makefile
	@echo "The suites are:" $$(test/suite.sh)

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

# TIER=ci omits one slow check, the analysis of the clients of etcd and NATS.
ONLY_CI := $(filter quick ci,$(TIER))
VULNERABILITIES := https://vuln.go.dev
check: check-go check-js check-python ## run the formatters, linters, type checkers and govulncheck
check-go:
	@unformatted=$$(find . -name '*.go' -not -path '*/node_modules/*' -not -path './.*' -print0 | xargs -0 gofmt -l); \
	if [ -n "$$unformatted" ]; then echo "not gofmt-clean:"; echo "$$unformatted"; exit 1; fi
	test/golangci-lint.sh run --timeout 70m ./...
	cd test/bench/load && ../../golangci-lint.sh run --timeout 70m $(if $(ONLY_CI),--disable govet --disable staticcheck) ./...
	@if curl -fsS -m 5 -o /dev/null $(VULNERABILITIES)/index/db.json 2>/dev/null; then \
	  $(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...; \
	else echo "govulncheck was skipped: $(VULNERABILITIES) is not reachable"; fi
check-js:
	sdk/js/check.sh
check-python:
	sdk/python/run.sh ./check.sh

test: build ## run the quick tests (about five minutes); TIER=ci, release or soak runs more, and SUITE=name one suite
	@GO='$(GO)' test/run.sh $(FLAGS)

test-tools: ## install the programs that the release tier needs, or only those of TIER=ci, with apt-get and micromamba
	@test/tools.sh $(TIER)

promises: build ## test that the data of all releases opens; FLAGS=-update records a new release
	@GO='$(GO)' SUITE=promises test/run.sh -run '^TestPromises' $(FLAGS)

newest: build ## test both packages with the newest versions of the frameworks (up to 45 minutes)
	@test/newest.sh python; status=$$?; test/newest.sh javascript && exit $$status

# In a new mount namespace, the disks of the tests disappear even if the run is killed.
OWN_MOUNTS := unshare --mount --propagation private
mutants: build ## check that the tests detect deliberate bugs (about 40 minutes)
	@test/setup.sh
	@test/quiet.sh $(GO) test -C test/mutants -exec "$$($(OWN_MOUNTS) true 2>/dev/null && echo $(OWN_MOUNTS))" \
	  -timeout 2h -tags mutants -v -run '^TestMutants$$' $(FLAGS)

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

bench: build ## measure, and write docs/benchmarks.md; SECTIONS=pattern selects loads; test/bench/doc.go has ROWS, ROUNDS and BASELINE
	test/bench/setup.sh
	TIER=ci $(GO) test -C test/bench -v -timeout 3h -run '^TestBenchmarks$$/$(ROWS)' -bench-sections '$(SECTIONS)' \
	  $(addprefix -rounds=,$(ROUNDS)) $(addprefix -baseline=,$(or $(realpath $(BASELINE)),$(BASELINE))) $(FLAGS)

image: ## build the image mainstem:dev with docker, podman or buildah; PARTS=host downloads no base image
	VERSION=$(VERSION) deploy/image.sh

release: ## build programs, packages, image, chart, wheels and npm packages in dist; docs/releases.md explains PLATFORMS, REGISTRY and PUSH
	@deploy/release.sh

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
