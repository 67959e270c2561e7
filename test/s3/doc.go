// Package s3 tests tiered storage with real processes and a real S3 server, which setup.sh builds. It imports no
// package of the product.
//
// make test runs it. With MAINSTEM_SOAK=1, TestLongHistory stores 10 GiB and checks speeds. It then needs
// about 35 GiB of disk space. MAINSTEM_TIER_MB selects another size.
package s3
