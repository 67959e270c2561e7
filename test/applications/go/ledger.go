package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"mainstem/client"
	"mainstem/test/applications/scenario"
)

const account = "users/ada/account"

// book appends the payment with this number. A new instance of the service has a higher epoch.
func book(ctx context.Context, c *client.Client, epoch, number uint64) error {
	producer := &client.Producer{ID: "bookings", Epoch: epoch, Seq: number}
	_, err := c.Append(ctx, account, fmt.Appendf(nil, "%d", 10+number),
		client.AppendOptions{ContentType: "application/json", Producer: producer})
	return err
}

func balance(ctx context.Context, c *client.Client, name string) (euros int, err error) {
	for payment, err := range client.Messages[int](c.Read(ctx, name, client.Start)) {
		if err != nil {
			return 0, err
		}
		euros += payment
	}
	return euros, nil
}

func loginToken(ctx context.Context) (string, error) {
	token, err := exec.CommandContext(ctx, "mainstem", "auth", "token", "--key", "private.pem", "--sub", "ada").Output()
	return strings.TrimSpace(string(token)), err
}

func reasonOf(err error) string {
	if refusal := (*client.Error)(nil); errors.As(err, &refusal) {
		return refusal.Reason
	}
	return fmt.Sprint(err)
}

// checkLedger books payments exactly once. Customers read their accounts with their login tokens.
func checkLedger(backend *client.Client) {
	ctx, url := context.Background(), os.Getenv("DS_URL")+"/v1/stream"
	customer := scenario.Value(client.New(client.Config{URL: url, Token: loginToken}))
	defer customer.Close()

	_, _, err := backend.Create(ctx, account, client.CreateOptions{ContentType: "application/json"})
	scenario.Must(err)
	for request := range uint64(200) {
		scenario.Must(book(ctx, backend, 1, request/2))
	}
	scenario.Check("a repeated payment counts once", scenario.Value(balance(ctx, customer, account)), 5950)
	scenario.Must(book(ctx, backend, 2, 0))
	scenario.Check("an old instance cannot book", reasonOf(book(ctx, backend, 1, 100)), "PRODUCER_FENCED")
	scenario.Check("a customer cannot book", errors.Is(book(ctx, customer, 3, 0), client.ErrPermission), true)
	_, err = balance(ctx, customer, "users/bob/account")
	scenario.Check("a customer reads no other account", errors.Is(err, client.ErrPermission), true)

	_, _, err = backend.Create(ctx, "users/ada/statement", client.CreateOptions{ForkFrom: account, ContentType: "application/json"})
	scenario.Must(err)
	scenario.Must(book(ctx, backend, 2, 1))
	scenario.Check("a statement keeps its balance", scenario.Value(balance(ctx, customer, "users/ada/statement")), 5960)

	receipt := client.CreateOptions{Data: make([]byte, 3_000_000)}
	_, _, first := backend.Create(ctx, "users/ada/receipts/1", receipt)
	_, _, second := backend.Create(ctx, "users/ada/receipts/2", receipt)
	scenario.Check("the quota admits one receipt", []string{reasonOf(first), reasonOf(second)}, []string{"<nil>", "QUOTA_EXCEEDED"})
}
