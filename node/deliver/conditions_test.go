package deliver

import (
	"bytes"
	"testing"

	"mainstem/internal/conditions"
	"mainstem/internal/conditions/conditionstest"
)

func TestAKeyThatCannotBeDecryptedIsACondition(t *testing.T) {
	store, list := &keyStore{}, conditions.New(conditions.Config{})
	sign := func(secret byte) func() {
		return func() {
			d, _ := signer(t, store, Config{KeyEncryptionKey: bytes.Repeat([]byte{secret}, keyEncryptionKeyLen), Conditions: list})
			_ = d.CheckSigningKey(t.Context())
		}
	}
	sign(1)()
	conditionstest.Cycle(t, conditions.WebhooksUnsigned, list.Current, sign(2), sign(1))
}
