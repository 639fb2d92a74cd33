// Package s3 tests the file connectors and checkpoint storage against object store servers: SeaweedFS for S3, Azurite
// for Azure Blob Storage, and fake-gcs-server for Google Cloud Storage. It contains only tests.
//
// Each process tests one store, because the drivers read credentials and endpoints from the environment.
// MILLRACE_STORE is the store's URL scheme, and MILLRACE_STORE_SERVER is the path of the server, which the tests start
// and stop on 127.0.0.1; .ci/soak buckets sets this up. One test runs all three drivers against an in-process fake
// server. Invariant: the tests contact no other server and use only their own credentials.
package s3
