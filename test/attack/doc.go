// Package attack attacks a cluster of three nodes, as attackers without credentials and as clients
// with few rights would. It checks that no process exits, and that the requests of other clients
// succeed. In the soak tier, it also checks that a node with 1 GiB of memory survives heavy loads,
// and that their cost grows linearly.
//
// It must not import other packages of Mainstem.
package attack
