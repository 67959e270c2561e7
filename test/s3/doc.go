// Package s3 tests tiered storage and backups with real processes and real S3 servers, which setup.sh installs. It
// imports no package of the product. All tests use versitygw. One also uses SeaweedFS, if it is installed.
//
// make test-s3 runs it. With the flag -soak, TestLongHistory stores 10 GiB, and with -speed it also checks speeds. It then
// needs about 35 GiB of disk space. The flag -tier-mb selects another size.
package s3
