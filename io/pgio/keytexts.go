package pgio

import (
	"regexp"
	"slices"
	"time"
)

// singleTextType matches the [keyColumn.cast] of the usual types whose equal values have equal texts.
var singleTextType = regexp.MustCompile(`^(smallint|integer|bigint|boolean|uuid|bytea|date|timestamp(\(\d\))? with(out)? time zone|numeric\(.*\)|` +
	`(text|character|character varying)(\(\d+\))? COLLATE "(default|C|POSIX)")$`)

// keysCanChangeShards reports whether two texts of one key, such as 1.0 and 1.00, can reach different state shards; see
// position.HashesGoKeys.
func (c *capture) keysCanChangeShards(key []keyColumn, p position) bool {
	hasSeveralTexts := func(column keyColumn) bool { return !singleTextType.MatchString(column.cast) }
	return c.shardsByKeyHash && !p.HashesGoKeys && slices.ContainsFunc(key, hasSeveralTexts)
}

// orderAcrossShards gives an insertion a later event time than all preceding deletions. Shards do not keep their order,
// so the deletion of a key's former text could otherwise remove the new row.
func (s *stream) orderAcrossShards(op Op) {
	switch {
	case op == Delete || op == Truncate:
		s.lastDeletionTime = s.pos.Time
	case op == Insert && s.pos.Time == s.lastDeletionTime:
		s.pos.Time = s.pos.Time.Add(time.Microsecond)
		s.lead.pos.Time = s.pos.Time
	}
}
