// Package s3 tests tiered storage and backups with real processes and real S3 servers, which setup.sh installs. It
// imports no package of the product. The tests whose names begin with TestEachServer use Garage, MinIO, SeaweedFS and
// versitygw. The others use versitygw, or the server that the flag -server names.
//
// make test-s3 runs it, and make test-s3 SERVERS=all runs all tests with each server. With the flag -soak,
// TestLongHistory stores 10 GiB, and with -speed it also checks speeds. It then needs about 35 GiB of disk space. The
// flag -tier-mb selects another size.
package s3
