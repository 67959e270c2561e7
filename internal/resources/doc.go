// Package resources adapts a process to the memory and the file descriptors that it can use.
package resources
