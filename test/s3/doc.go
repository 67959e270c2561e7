// Package s3 tests tiered storage and backups with real processes and real S3 servers, which setup.sh installs. It
// imports no package of the product. The tests whose names begin with TestEachServer use Garage, MinIO, SeaweedFS and
// versitygw. The others use versitygw, or the server that the flag -server names.
//
// make test SUITE=s3 runs it. In the soak tier, all tests run with each server, and TestLongHistory stores 10 GiB. It
// then needs about 35 GiB of disk space. The flag -tier-mb selects another size.
package s3
