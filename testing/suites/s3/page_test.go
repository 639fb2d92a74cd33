package s3_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/manual"
)

func TestThePageOnObjectStoresRuns(t *testing.T) {
	bucket := newBucketDir(t)
	url := storeURL(address, bucket.dir+"/origins.parquet")
	console := manual.Read(t, "connectors/object-stores.md").Block("console", 0)
	manual.NewClone(t).Check(manual.Replace(t, console, "s3://reports/origins.parquet?region=us-east-1", url))
}
