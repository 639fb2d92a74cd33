package kafka

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A kafkaSourcePosition is the stored position of a kafkaio source in one partition. Operations run without the pipeline, and
// so must decode the position themselves. They treat any other encoding as that of another kind of source.
type kafkaSourcePosition struct {
	topic, topicID                     string
	partition                          int32
	firstOffset, nextOffset, endOffset int64 // endOffset is negative if the source is unbounded
	leaderEpoch                        int32
	// watermarkEstimatorState has one line for each watermark estimator that wraps the source.
	watermarkEstimatorState []byte
}

const (
	sourcePositionFormat = "kafka 2 %s %d %d %d %d"
	estimatorPrefix      = "eventtime 1 "
)

func parseKafkaSourcePosition(s source.Split) (c kafkaSourcePosition, ok bool) {
	inner := s.Position
	for bytes.HasPrefix(inner, []byte(estimatorPrefix)) {
		_, inner, _ = bytes.Cut(inner, []byte("\n"))
	}
	c.watermarkEstimatorState = s.Position[:len(s.Position)-len(inner)]
	topic, number, _ := strings.Cut(s.ID, "/")
	partition, err := strconv.ParseInt(number, 10, 32)
	if c.topic, c.partition = topic, int32(partition); err == nil {
		_, err = fmt.Sscanf(string(inner), sourcePositionFormat, &c.topicID, &c.firstOffset, &c.nextOffset, &c.endOffset, &c.leaderEpoch)
	}
	return c, err == nil
}

// moveTo moves c to the given offset, or to c's end offset if that is lower.
func (c *kafkaSourcePosition) moveTo(offset int64) {
	if c.endOffset >= 0 {
		offset = min(offset, c.endOffset)
	}
	c.firstOffset, c.nextOffset, c.leaderEpoch = min(c.firstOffset, offset), offset, -1
}

// resetWatermarkEstimators discards the event times seen so far, which would make rewound records late.
func (c *kafkaSourcePosition) resetWatermarkEstimators() {
	c.watermarkEstimatorState = bytes.Repeat(fmt.Appendf(nil, "%s%d\n", estimatorPrefix, int64(model.MinTimestamp)), bytes.Count(c.watermarkEstimatorState, []byte("\n")))
}

func (c kafkaSourcePosition) toSplit() source.Split {
	return source.Split{
		ID:       fmt.Sprintf("%s/%d", c.topic, c.partition),
		Position: fmt.Appendf(bytes.Clone(c.watermarkEstimatorState), sourcePositionFormat, c.topicID, c.firstOffset, c.nextOffset, c.endOffset, c.leaderEpoch),
		Size:     max(0, c.endOffset-c.nextOffset),
	}
}
