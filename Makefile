# Quorate's commands. Each does all its own set-up; what is slow to build is kept outside the clone, by version.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:

PORT ?= 2379
DATA ?= quorate.data
SEEDS ?= 1..2000
ARGS ?=
TIER ?= quick
# A server for another architecture cannot be trained here.
PGO ?= $(if $(CROSS),no,yes)
TARGET := $(or $(CARGO_TARGET_DIR),target)
BIN := $(TARGET)/release
DIST := $(TARGET)/dist
# For optimised builds, which link RocksDB as it is shipped.
CARGO := scripts/libraries.sh cargo
STAGES := scripts/stages.py
export PYTHONDONTWRITEBYTECODE := 1

.PHONY: help tools setup python build ship programs run test test-system test-full stages lint fix unit sim sim-mutations fuzz bench dist image image-multiarch packages packages-arm64 olm-bundle charts test-operator endurance robustness upgrade
help: ## this list
	@grep -hE '^[a-z0-9-]+:.*##' $(MAKEFILE_LIST) | sed 's/:.*## /\t/' | expand -t 16

tools:
	@scripts/setup.sh

setup: tools ## the packages and libraries that a build needs; afterwards, plain Cargo shares its build with make
	@scripts/libraries.sh --configure

python:
	@scripts/setup.sh python3
	@python3 -c 'import sys; sys.version_info >= (3, 15) or sys.exit(f"setup: Python 3.15 is needed, {sys.version.split()[0]} was found")'

build: tools ## the programs and the test tools, optimised; the server has the simulator's counters
	$(CARGO) build --release --workspace --bins

ship: tools ## the programs as they are shipped: optimised across crates, the server by a profile too (PGO=no spares that)
	@scripts/setup.sh $(if $(filter no 0 false,$(PGO)),,curl procps)
	$(CARGO) build --profile dist -p quoratectl -p quorate-operator -p kubectl-quorate -p quorate-bench --bins
	PGO=$(PGO) scripts/libraries.sh scripts/pgo.sh $(DIST)

# Selecting a package with -p would leave out tests/feature-pins, and compile other variants of the dependencies.
programs: setup
	cargo build --bin quorate --bin quoratectl

run: programs ## one member on PORT (2379) in the foreground, built quickly
	@PORT=$(PORT) DATA=$(DATA) BIN=$(TARGET)/debug scripts/run.sh

lint: tools ## rustfmt, Clippy, ShellCheck, ruff and mypy on files that are not exempt; cargo-deny
	@scripts/lint.sh

fix: ## formats
	cargo fmt --all

unit: python
	@ONLY='unit unit-long server process process-backups harness-tools interleavings unit-doc' $(STAGES) quick

sim: setup ## clusters in virtual time from SEEDS (1..2000); ARGS=--trace shows one seed
	cargo build --bin sim
	$(TARGET)/debug/sim --seeds $(SEEDS) $(ARGS)

sim-mutations: setup ## plants each known kind of mistake and looks for a seed that finds it
	cargo run -p sim --features mutations -- --mutation all --seeds $(SEEDS) $(ARGS)

fuzz: ## runs libFuzzer on each parser, or on FUZZ_TARGET, for FUZZ_MINUTES (20) each
	@FUZZ_MINUTES=$(FUZZ_MINUTES) scripts/fuzz.sh $(FUZZ_TARGET)

test: python ## unit tests, member processes, released data and the simulator; TIER=ci adds CI's stages, ONLY='NAME...' selects any
	@$(STAGES) $(TIER)

test-system: python ## CI's stages, etcd's suites, Kubernetes, the operator and network faults (root, Go)
	@$(STAGES) system

test-full: python ## every stage, at full length (root, Go, Node.js)
	@$(STAGES) full

stages: python ## lists the stages with their tiers and prerequisites
	@$(STAGES) full --list

# The text of PAGE states these options.
bench: export PAGE ?= docs/performance.md
bench: ship ## measures the image's build alongside etcd, and rewrites the tables of docs/performance.md and the README (root, Go, idle cores)
	cargo build --bin member
	@scripts/setup.sh curl jq openssl python3 util-linux iproute2 procps busybox-static e2fsprogs strace
	@BIN=$(DIST) bench/failures.sh
	@BIN=$(DIST) bench/full-store.sh
	@BIN=$(DIST) bench/recovery.sh
	@BIN=$(DIST) bench/traffic.sh
	@BIN=$(DIST) bench/memory-limit.sh --objects 30000
	@BIN=$(DIST) bench/large.sh --pairs 1
	@BIN=$(DIST) bench/scale.sh
	@BIN=$(DIST) bench/kubernetes.sh timings
	@BIN=$(DIST) bench/sizing.sh
	@BIN=$(DIST) bench/shapes.sh --objects 10000 --pairs 3
	@python3 bench/readme.py $(PAGE) README.md

dist: ship ## the image's root file system, in dist/
	@scripts/dist.sh $(DIST) dist

IMAGE ?= localhost/quorate:dev
ETCD_TAG = $(or $(shell scripts/etcd-tag.sh $(if $(ETCD_PROGRAM),"$(ETCD_PROGRAM)")),$(error cannot build the drop-in image))
ETCD_IMAGE ?= localhost/quorate/etcd:$(ETCD_TAG)
# Expanding ETCD_TAG here rejects an unsuitable program before anything is compiled.
ETCD_STAGE := $(if $(and $(ETCD_PROGRAM),$(ETCD_TAG)),--etcd-program="$(ETCD_PROGRAM)",--target=etcd)
image: dist ## the image in dist.tar and the drop-in for etcd's in dist-etcd.tar, as OCI archives; IMAGE= and ETCD_IMAGE= name them; ETCD_PROGRAM= adds your etcd to the drop-in
	@scripts/pack-image.py $(IMAGE) dist dist.tar
	@scripts/pack-image.py $(ETCD_STAGE) $(ETCD_IMAGE) dist dist-etcd.tar

image-multiarch: dist ## the same for amd64 and arm64 in one archive
	@scripts/setup.sh qemu-user-static
	@scripts/cross.sh arm64 $(MAKE) ship
	@scripts/cross.sh arm64 scripts/dist.sh $(TARGET)/aarch64-unknown-linux-gnu/dist dist-arm64
	@scripts/pack-image.py $(IMAGE) dist dist-arm64 dist.tar
	@scripts/pack-image.py $(ETCD_STAGE) $(ETCD_IMAGE) dist dist-arm64 dist-etcd.tar

packages: ship ## deb, rpm and tar for this architecture, charts, checksums and the list of parts, in packages/
	@scripts/setup.sh help2man rpm jq
	@scripts/packages.sh $(DIST) packages

packages-arm64: ## the same for arm64, built here; packages/ may hold both
	@scripts/setup.sh help2man rpm jq qemu-user-static
	@scripts/cross.sh arm64 $(MAKE) ship
	@scripts/packages.sh $(TARGET)/aarch64-unknown-linux-gnu/dist packages arm64

olm-bundle: ## a bundle of the operator for the Operator Lifecycle Manager, in olm-bundle/; IMAGE= is the image in a registry
	@scripts/setup.sh python3-yaml jq busybox-static
	@HELM=$${HELM:-$$(tests/kubernetes/build.sh --published)/helm} scripts/olm-bundle.py $(IMAGE) olm-bundle

charts: tools ## the charts: schema, lint, golden renderings
	@scripts/setup.sh jq busybox-static
	@tests/charts/render.sh

test-operator: build ## the operator in a Kubernetes on this machine, step by step (root)
	@ONLY='docker kubernetes-programs' $(STAGES) system
	@BIN=$(BIN) MEMBER_BIN=$(abspath $(BIN))/member tests/operator/run.sh

upgrade: build ## three real members from an older build (OLDER=commit) to this one and back, under load (root)
	@older=$$(scripts/older.sh $(OLDER)) && $(BIN)/robustness --server $(BIN)/quorate --older "$$older" --seed $(SEED) --out $(dir $(BIN))upgrade

MINUTES ?= 30
SEED ?= 1
endurance: tools ## a hosted control plane at its quota for MINUTES (30), SEED (1); OLDER=commit tests that release, and UPGRADE=1 upgrades it midway (root)
	$(CARGO) build --release --workspace $(addprefix --bin=,quorate quoratectl quorate-operator operator-load member)
	@ONLY='docker kubernetes-programs' $(STAGES) system
	@scripts/setup.sh python3-matplotlib
	@older=$(if $(OLDER),$$(scripts/older.sh $(OLDER))) && OLDER=$${older%/bin/quorate} MINUTES=$(MINUTES) SEED=$(SEED) \
	  BIN=$(BIN) MEMBER_BIN=$(abspath $(BIN))/member tests/operator/run.sh endurance
	@tests/operator/plot_endurance.py $(TARGET)/endurance.csv $(TARGET)/endurance.svg

robustness: build ## three real members under faults for MINUTES (30), SEED (1) (root)
	@$(BIN)/robustness --server $(BIN)/quorate --minutes $(MINUTES) --seed $(SEED) --out $(dir $(BIN))robustness
