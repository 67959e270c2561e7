// Package subscriptions tests webhooks and pull wakes with real nodes.
package subscriptions
