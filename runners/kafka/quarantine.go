package kafka

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file quarantines elements. Their records are written in the same transaction that skips them. Each worker
// counts only its own failures.

func (r Runner) quarantineTopic() string { return r.App + "-set-aside" }

// quarantineState tracks the elements on which a job has failed.
type quarantineState struct {
	rules *poison.Rules // nil if quarantine is disabled
	poison.Tracker
	exemptedFailures int // failures since the last quarantined element
	quarantinedCount int64
}

func (p *quarantineState) initQuarantine(ctx context.Context, a *application) error {
	if a.QuarantineAfter == 0 {
		return nil
	}
	p.rules = poison.NewRules()
	a.blocks.NewPoisonFilter = p.rules.NewTaskFilter
	if a.quarantinesRejectedRows() {
		a.blocks.DescribeRejection = p.rules.RejectionDescriber()
	}
	_, err := a.ensureTopic(ctx, a.quarantineTopic(), map[string]string{"retention.ms": "-1", maxMessageBytesSetting: requiredTopicSettings[maxMessageBytesSetting]})
	return err
}

// recordElementFailure counts a failure on an element, and annotates err with quarantine advice. The exempt result is
// true if the failure should not count toward the restart strategy's limits, because the element will be quarantined.
func (p *quarantineState) recordElementFailure(a *application, err error) (exempt bool, _ error) {
	f, failed := errors.AsType[pipelineError](err)
	if p.rules == nil || !failed {
		return false, err
	}
	if a.upgrade != nil && a.upgrade.skipsRows {
		if allowed, recording := a.upgrade.allowSkipping(f.element); !allowed {
			return false, errors.Join(err, recording)
		}
	}
	failure := p.RecordFailure(err, func(*model.UserError) *engine.FailedElement { return f.element }, p.rules, a.QuarantineAfter, a.KeyGroups)
	if count, _, _ := p.Tally.Read(); count != p.quarantinedCount {
		p.quarantinedCount, p.exemptedFailures = count, 0
	}
	switch p.exemptedFailures++; {
	case failure.Exempt != "":
		return false, fmt.Errorf("%w\n-quarantine-after does not apply: %s", err, failure.Exempt)
	case failure.Armed:
		return true, fmt.Errorf("%w\nthis worker quarantines the element when it next encounters it", err)
	}
	return p.exemptedFailures < a.QuarantineAfter*a.KeyGroups, err // each key group may have a poison element, and any may fail first
}

// quarantineRecords returns the Kafka records for quarantined elements.
func (s *session) quarantineRecords(list []engine.QuarantinedElement) (records []*kgo.Record) {
	for _, a := range list {
		records = append(records, s.quarantineRecord(poison.RecordOf(a, time.Now())))
	}
	return records
}

// quarantineRecord returns the Kafka record for r, truncated to fit the topic, which a user may have created.
func (s *session) quarantineRecord(r poison.Record) *kgo.Record {
	topic := s.quarantineTopic()
	if !s.batchLimits.IsCached(topic) {
		s.batchLimits.Fetch(s.ctx, s.client, topic)
	}
	limit := min(int(s.batchLimits.Limit(topic)), changelog.MaxRecordBytes)

	record := &kgo.Record{Topic: topic, Key: []byte(r.Transform), Value: encodeQuarantined(r)}
	fullBytes := len(record.Value)

	// JSON needs up to six bytes for a character, so only encoding shows whether a length fits.
	for length := 16 << 10; length > 0 && kafkautil.BatchBytes(record) > limit; length /= 2 {
		record.Value = encodeQuarantined(truncateQuarantined(r, length, fullBytes))
	}
	return record
}

// truncateQuarantined limits each field whose size depends on the element to a number of characters.
func truncateQuarantined(r poison.Record, length, fullBytes int) poison.Record {
	r.Text = fmt.Sprintf("%.*s... (cut: the record had %d bytes)", length, string(r.Element)+r.Text, fullBytes)
	r.Element = nil
	r.Error = fmt.Sprintf("%.*s", length, r.Error)
	r.Next = fmt.Sprintf("%.*s", length, r.Next)
	if len(r.Key) > length {
		r.Key = nil
	}
	return r
}

func encodeQuarantined(r poison.Record) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(r) // cannot fail: its raw fields are valid JSON
	return bytes.TrimSpace(b.Bytes())
}

// logQuarantined counts and logs quarantined elements whose records are committed.
func (s *session) logQuarantined(list []engine.QuarantinedElement) {
	for _, a := range list {
		s.job.quarantine.Tally.Record(a, s.job.quarantine.rules, time.Now(), s.Logger, slog.String("topic", s.quarantineTopic()))
	}
}

// logQuarantineInDoubt logs the quarantined elements of a transaction whose commit failed but may have taken effect.
func (s *session) logQuarantineInDoubt(elements int) {
	if elements > 0 {
		s.Logger.Warn("elements may have been quarantined, but the cluster has not confirmed it; check the quarantine topic for them", "elements", elements, "topic", s.quarantineTopic())
	}
}
