// Package resources adapts a process to the memory, the cores and the file descriptors that it can use.
package resources
