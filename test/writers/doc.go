// Package writers has the clients that append while an end-to-end test stops, kills or upgrades nodes.
package writers
