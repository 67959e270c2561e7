package server

import (
	"context"
	"os"
	"sync/atomic"

	"mainstem/internal/conditions"
)

// reloadOn reloads the credentials at each signal until ctx ends. The files of keys, certificates and join tokens need no
// step, because the node reads them each second.
func (s *server) reloadOn(ctx context.Context, signals <-chan os.Signal) {
	var rejected atomic.Pointer[error]
	rejected.Store(new(error))
	check := s.conditions.WatchError(conditions.SigningSecrets, func() error { return *rejected.Load() })
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		s.log.Info("reloading the credentials; other settings need a restart")
		rejected.Store(new(s.reloadSigningSecrets()))
		check()
		s.credentials.clients.RefetchKeys(ctx)
	}
}

func (s *server) reloadSigningSecrets() error {
	urls := s.credentials.clients.SignedURLs
	if urls == nil {
		return nil
	}
	secrets, err := signedURLSecrets(s.cfg.Auth, s.log)
	if err != nil {
		return err
	}
	return urls.Replace(secrets)
}
