// Package subscriptions tests webhooks and pull wakes with real nodes. It needs the flag -e2e.
package subscriptions
