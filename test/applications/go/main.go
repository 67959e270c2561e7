// Command go is the Go application. Each file has one part, with its scenario.
package main

import (
	"os"

	"mainstem/client"
	"mainstem/test/applications/scenario"
)

const jsonType = "application/json"

func connect() *client.Client {
	return scenario.Value(client.New(client.Config{
		URL: os.Getenv("DS_URL") + "/v1/stream", Authorization: "Bearer " + os.Getenv("DS_TOKEN")}))
}

func main() {
	c := connect()
	defer c.Close()
	checkLedger(c)
	checkBuilds(c)
	checkStock(c)
	checkParcels(c)
	checkNotes()
}
