// Package apps runs the examples and the official JavaScript packages against three nodes behind a
// load balancer, in Node.js and in Chromium. The scripts in this directory use the npm packages of
// examples, through a link that test/setup.sh creates.
//
// It must not import other packages of Mainstem.
package apps
