package console

import "mainstem/auth"

// Console serves the console on one port.
type Console struct {
	NodeID, Version string
	BasePath        string // of the streams
	PublicURL       string // origin of a proxy in front of the node, or ""
	APIs            APIs
	Clients         *auth.Authenticator
	// Addresses returns the client addresses of this node and of the other members, as HOST:PORT.
	Addresses func() (own string, others []string)
}

// APIs are the APIs that a port serves.
type APIs struct {
	Streams bool `json:"streams"`
	Cluster bool `json:"cluster"`
}
