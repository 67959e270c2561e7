package gossip

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"
)

// Node is the information that a node publishes about itself. The JSON names are short because
// memberlist allows only 512 bytes.
type Node struct {
	NodeID      string `json:"i"`
	ClusterID   string `json:"c,omitempty"` // "" before the node is a member
	DirectoryID string `json:"d,omitempty"` // of its data directory
	PeerAddr    string `json:"p"`
	HTTPAddr    string `json:"h,omitempty"`
	Expect      int    `json:"e,omitempty"` // number of nodes that create a cluster; 0 on a read replica
	Version     string `json:"v,omitempty"`
	Level       byte   `json:"l,omitempty"` // feature level that a new node offers
	Format      int    `json:"f"`           // version of this metadata; set by Discovery, 0 in versions before 0.1.0

	// GossipAddr is the address from which the information came. Discovery sets it.
	GossipAddr string `json:"-"`
}

// errOlderVersion is returned for nodes that cannot communicate with this one.
var errOlderVersion = errors.New("its version is before 0.1.0, and it cannot communicate with this version; " +
	"see docs/upgrading.md")

func decodeNode(m *memberlist.Node) (Node, error) {
	var n Node
	if err := json.Unmarshal(m.Meta, &n); err != nil {
		return n, fmt.Errorf("decode gossip metadata of %s: %w", m.Name, err)
	}
	if n.NodeID != m.Name || n.PeerAddr == "" {
		return n, fmt.Errorf("the gossip metadata of %s is invalid", m.Name)
	}
	if n.Format == 0 {
		return n, errOlderVersion
	}
	n.GossipAddr = m.Address()
	return n, nil
}
