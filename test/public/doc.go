// Package public tests the packages client and embed as other programs use them.
//
// The tests therefore import only the standard library and the public packages, and read no file of
// the repository. A test that needs more belongs beside the code.
package public
