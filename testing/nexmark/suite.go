package nexmark

import "slices"

// The remaining Nexmark queries, numbered as in the Nexmark suite for Flink. Each comment ends with the columns of a
// result [Row]. Times are in milliseconds, and division rounds down.
//
// An item's category is its auction ID modulo 5. An auction accepts bids for 100 ms, inclusive of both ends. A sale is
// an auction with its highest accepted bid, with ties going to the lower bidder ID. A bid's rank is low for a price
// below 10,000, high for 1,000,000 or more, and medium otherwise. Days and hours are in UTC, and the stream starts in
// 1970.
const (
	// Q0 passes each bid through: auction, bidder, price, time, extra text.
	Q0 Query = "q0"

	// Q2 selects the bids for auctions whose id is a multiple of 123: auction, price.
	Q2 Query = "q2"

	// Q3 suggests the auctions of category 0 whose seller is from OR, ID or CA: auction, seller's name, state.
	Q3 Query = "q3"

	// Q4 is a table of the average price of each category's sales: category, price.
	Q4 Query = "q4"

	// Q6 emits, for each sale, the average price of the seller's last ten sales, ordered by auction start: seller,
	// price.
	Q6 Query = "q6"

	// Q7 emits the highest bid in each 10 s tumbling window, breaking ties by lower auction and then lower bidder:
	// auction, bidder, price.
	Q7 Query = "q7"

	// Q9 emits the sales: auction, seller, bidder, price, auction start time.
	Q9 Query = "q9"

	// Q10 writes the bids to files, with a directory per day and minute. Each line has the comma-separated columns
	// of [Q0]. The result is read back from the files: directory ("day=1970-01-01/minute=00-16"), line.
	Q10 Query = "q10"

	// Q11 counts each bidder's bids in sessions. A session ends 10 s after its last bid: bidder, bids, start, end.
	Q11 Query = "q11"

	// Q12 counts each bidder's bids in 10 s tumbling windows of processing time. The windows are nondeterministic, so a
	// count of n is treated as n identical rows. The only column is the bidder.
	Q12 Query = "q12"

	// Q13 looks up each bid's auction, modulo [Q13Names], in a side input that maps n to the name "thing n": name,
	// price.
	Q13 Query = "q13"

	// Q14 converts prices as [Q1] does and keeps bids with a converted price strictly between 1 million and 50 million.
	// The time of day is "day" for hours 8 to 18, "night" for 20 to 6, and "other" otherwise. Columns: auction, bidder,
	// converted price, time, time of day, extra text, occurrences of the letter "c" in the extra text.
	Q14 Query = "q14"

	// Q15 is a table of daily bid statistics. Columns: start of the day, bids, distinct bidders, distinct auctions. Each
	// of the three counts takes four columns: one for all bids, and one each for low, medium and high prices.
	Q15 Query = "q15"

	// Q16 is [Q15] for each channel of [Referrer]: channel, start of the minute of the last bid, and the columns of Q15.
	Q16 Query = "q16"

	// Q17 is a table of each auction's bids on each day: auction, start of the day, four counts of bids as in
	// [Q15], lowest price, highest price, average price, sum of prices.
	Q17 Query = "q17"

	// Q18 is a table of each bidder's last bid for each auction. Within a millisecond, the highest bid counts as
	// last: auction, bidder, price, time.
	Q18 Query = "q18"

	// Q19 is a table of the ten highest bids for each auction, breaking ties by lower bidder: auction, bidder,
	// price, position from 1 to 10.
	Q19 Query = "q19"

	// Q20 joins the bids for items in category 0 with their auctions: auction, bidder, price, item.
	Q20 Query = "q20"

	// Q21 finds the ID of each bid's [Referrer] channel. Apple, Google, Facebook and Baidu have "0" to "3". Other
	// channels use the URL's channel_id parameter, and bids without one are dropped: auction, bidder, price,
	// channel, ID.
	Q21 Query = "q21"

	// Q22 splits the URL of each bid's [Referrer]: auction, bidder, price, channel, the first three path segments.
	Q22 Query = "q22"
)

// Q13Names is the number of rows in the side input of Q13.
const Q13Names = 10_000

var allQueries = []Query{Q0, Q1, Q2, Q3, Q4, Q5, Q6, Q7, Q8, Q9, Q10, Q11, Q12, Q13, Q14, Q15, Q16, Q17, Q18, Q19, Q20, Q21, Q22, Within}

// AllQueries returns Q0 to Q22, and Within. Each has a pipeline and an oracle.
func AllQueries() []Query { return slices.Clone(allQueries) }
