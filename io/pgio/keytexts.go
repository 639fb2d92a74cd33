package pgio

import (
	"context"
	"regexp"

	"github.com/millrace/millrace/internal/warncode"
)

// singleTextType matches the [keyColumn.cast] of the usual types whose equal values have equal texts.
var singleTextType = regexp.MustCompile(`^(smallint|integer|bigint|boolean|uuid|bytea|date|timestamp(\(\d\))? with(out)? time zone|numeric\(.*\)|` +
	`(text|character|character varying)(\(\d+\))? COLLATE "(default|C|POSIX)")$`)

// warnOfKeyTexts warns if two texts of one key can reach different state shards; see position.HashesGoKeys.
func (c *capture) warnOfKeyTexts(ctx context.Context, key []keyColumn, p position) {
	if !c.shardsByKeyHash || p.HashesGoKeys {
		return
	}
	for _, column := range key {
		if !singleTextType.MatchString(column.cast) {
			warncode.ChangesMissed.Report(ctx, c.Table, column.name, column.cast).Warn("an earlier release started this table, so it can lose a row whose key changes only its text, such as 1.0 to 1.00",
				"table", c.Table, "column", column.name, "type", column.cast,
				"to do", "if keys change in that way, start with an empty state directory; Options.Reread restores lost rows")
			return
		}
	}
}
