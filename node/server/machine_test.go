package server

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"mainstem/auth"
	"mainstem/cluster/jointoken"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/storage/datadir"
)

func TestShortagesOfTheMachineAreConditions(t *testing.T) {
	healthy := machine{inodesFree: 10_000, inodes: 1e6, memoryUsed: 900, memoryLimit: 1000}
	for kind, short := range map[*conditions.Kind]machine{
		conditions.InodesLow:           {inodesFree: 9_999, inodes: 1e6},
		conditions.DirectoryUnwritable: {writeErr: syscall.EROFS},
		conditions.OpenFilesLow:        {filesErr: syscall.EMFILE},
		conditions.MemoryLow:           {memoryUsed: 960, memoryLimit: 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			list, now := conditions.New(conditions.Config{}), machine{}
			current := func() []conditions.Condition { now.report(list); return list.Current() }
			conditionstest.Cycle(t, kind, current, func() { now = short }, func() { now = healthy })
		})
	}
}

func TestADirectoryThatTheNodeCannotEnterIsUnwritable(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	if m := measureMachine(dir); m.writeErr != nil || m.filesErr != nil || m.memoryUsed == 0 {
		t.Fatalf("got %+v", m)
	}
	if err := os.WriteFile(dir.Log(), nil, 0o600); err != nil { // Root can enter each directory, but no such file.
		t.Fatal(err)
	}
	if err := measureMachine(dir).writeErr; !errors.Is(err, os.ErrPermission) {
		t.Fatalf("got %v", err)
	}
}

func TestConditionsOfTheJoinTokenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, token := filepath.Join(t.TempDir(), "token"), jointoken.New()
		var current func() []conditions.Condition
		write := func(content string, mode os.FileMode) {
			if err := errors.Join(os.WriteFile(path, []byte(content), mode), os.Chmod(path, mode)); err != nil {
				t.Fatal(err)
			}
		}
		start := func(mode os.FileMode) {
			write(token, mode)
			tokens, err := openJoinTokens(path, slog.New(slog.DiscardHandler), func() {})
			if err != nil {
				t.Fatal(err)
			}
			list := conditions.New(conditions.Config{})
			(&credentials{joinTokens: tokens, clients: &auth.Authenticator{}}).watch(list)
			go tokens.files.Run(t.Context())
			current = conditionstest.Checked(list)
		}
		start(0o600)
		conditionstest.Cycle(t, conditions.JoinTokenRejected, current, func() { write("short", 0o600) }, func() { write(token, 0o600) })
		conditionstest.Cycle(t, conditions.SetupDoubtful, func() []conditions.Condition { return current() },
			func() { start(0o644) }, func() { start(0o600) })
	})
}
