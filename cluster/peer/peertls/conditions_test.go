package peertls_test

import (
	"testing"
	"testing/synctest"

	"mainstem/cluster/peer/peertls"
	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
	"mainstem/test/harness"
)

func TestConditionsOfCertificateFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := harness.NewAuthority(t)
		e := newEnd(t, "n1", peertls.Permissive, offered{ca: ca})
		list := conditions.New(conditions.Config{})
		e.layer.Watch(list)
		go e.layer.Run(t.Context())
		cert, key := ca.Issue(nil, "n1")
		otherCert, otherKey := ca.Issue(nil, "other")
		write := func(cert, key []byte) func() { return func() { e.files.Write(t, cert, key, ca.PEM()) } }
		conditionstest.Cycle(t, conditions.CertificateRejected, conditionstest.Checked(list), write(cert, otherKey), write(cert, key))
		conditionstest.Cycle(t, conditions.CertificateUntrusted, conditionstest.Checked(list), write(otherCert, otherKey), write(cert, key))
	})
}
