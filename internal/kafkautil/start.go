package kafkautil

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// CheckStartOffset checks the first fetch result of a partition against the offset at which the client was asked to start.
// If that offset was deleted, the client may move to the start of the log without an error, despite
// [kgo.NoResetOffset]. CheckStartOffset then returns [kerr.OffsetOutOfRange].
func CheckStartOffset(p kgo.FetchPartition, offset int64) error {
	if p.LogStartOffset > offset && p.Records[0].Offset > offset {
		return fmt.Errorf("offset %d is before the start of the log, which is %d: %w", offset, p.LogStartOffset, kerr.OffsetOutOfRange)
	}
	return nil
}
