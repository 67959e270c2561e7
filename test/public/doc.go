// Package public tests the packages client and embed as other programs use them. After a release, test/previous runs
// this folder of the release, unchanged, with the newer code.
//
// The tests therefore import only the standard library and the packages whose names are promised, and read no file of
// the repository. A test that needs more belongs beside the code.
package public
