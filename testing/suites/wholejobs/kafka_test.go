package wholejobs

import (
	"testing"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

// copyTopic runs a script for a job that copies records.
func copyTopic(t *testing.T, to kafkaio.WriteOptions, script func(*streamtest.Job, *streamtest.RawSource, *streamtest.Sink[kafkaio.Record])) {
	to.Cluster = kafkaio.Cluster{Brokers: []string{"localhost:1"}}
	to.Topic = "out"
	build := func(p *model.Pipeline) error {
		kafkaio.Write(kafkaio.Read(p, kafkaio.ReadOptions{Cluster: to.Cluster, Topics: []string{"in"}}), to)
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		script(job, streamtest.ReplaceRawSource(job, "Read", 1), streamtest.ReplaceSink[kafkaio.Record](job, "Write"))
	})
}

func TestATopicOfUpsertsIsCompacted(t *testing.T) {
	copyTopic(t, kafkaio.WriteOptions{Upserts: true}, func(job *streamtest.Job, in *streamtest.RawSource, out *streamtest.Sink[kafkaio.Record]) {
		a, b := []byte("a"), []byte("b")
		for _, r := range []streamtest.Record{{Key: a, Value: a}, {Key: b, Value: a}, {Key: b, Value: b}, {Key: a}} {
			in.SendRecord(r)
		}
		job.Checkpoint()
		out.Want(t, kafkaio.Record{Topic: "in", Offset: 2, Key: b, Value: b})
		job.WantError("no key", func() { in.Send(0, "c") })
	})
}

func TestAnAtLeastOnceSinkRepeatsRecords(t *testing.T) {
	copyTopic(t, kafkaio.WriteOptions{AtLeastOnce: true}, func(job *streamtest.Job, in *streamtest.RawSource, out *streamtest.Sink[kafkaio.Record]) {
		in.Send(0, "a")
		job.Crash()
		job.Restart()
		record := kafkaio.Record{Topic: "in", Value: []byte("a")}
		out.Want(t, record, record)
		job.WantError(`does not read the topic "other"`, func() { in.SendRecord(streamtest.Record{Topic: "other"}) })
	})
}
