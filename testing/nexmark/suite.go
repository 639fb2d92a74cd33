package nexmark

import "slices"

// The other queries of Nexmark, numbered as in its suite for Flink. Each comment ends with the columns of a
// [Row] of the result. A time is in milliseconds, and a quotient is rounded down.
//
// A thing's category is its auction's id modulo 5. An auction takes bids for 100 ms, both ends included. Its
// sale is the highest of these bids; of equal ones, that of the lower bidder. A bid's rank is low below a
// price of 10,000, high from 1,000,000 on, and else middle. Days and hours are those of UTC, and the stream
// begins in 1970.
const (
	// Q0 passes each bid through: auction, bidder, price, time, extra text.
	Q0 Query = "q0"

	// Q2 selects the bids for auctions whose id is a multiple of 123: auction, price.
	Q2 Query = "q2"

	// Q3 suggests the auctions of category 0 whose seller is from OR, ID or CA: auction, seller's name, state.
	Q3 Query = "q3"

	// Q4 is a table of the average price of each category's sales: category, price.
	Q4 Query = "q4"

	// Q6 has, for each sale, the average price of the seller's last ten, in the order in which their auctions
	// began: seller, price.
	Q6 Query = "q6"

	// Q7 has the highest bid of each tumbling window of 10 s. Of equal ones, it takes that for the lower
	// auction, and then of the lower bidder: auction, bidder, price.
	Q7 Query = "q7"

	// Q9 has the sales: auction, seller, bidder, price, time of the auction.
	Q9 Query = "q9"

	// Q10 writes the bids to files, in a folder for each day and minute. A line has the columns of [Q0], with
	// commas between them. The result is what the files hold: folder ("day=1970-01-01/minute=00-16"), line.
	Q10 Query = "q10"

	// Q11 counts each bidder's bids in sessions. A session ends 10 s after its last bid: bidder, bids, start, end.
	Q11 Query = "q11"

	// Q12 counts each bidder's bids in tumbling windows of 10 s of processing time. These differ from run to
	// run, so a count of n stands for n rows: bidder.
	Q12 Query = "q12"

	// Q13 looks up each bid's auction, modulo [Q13Names], in a side input. That gives the number n the name
	// "thing n": name, price.
	Q13 Query = "q13"

	// Q14 converts prices as [Q1] does, and keeps the bids that are above 1 and below 50 million then. The time
	// of day is "day" for the hours 8 to 18, "night" for 20 to 6, and else "other": auction, bidder,
	// converted price, time, time of day, extra text, number of the letter c in that.
	Q14 Query = "q14"

	// Q15 is a table of each day's bids. Each count has four columns, for all bids and for the ranks from low
	// to high: start of the day, bids, distinct bidders, distinct auctions.
	Q15 Query = "q15"

	// Q16 is [Q15] for each channel of [Referrer]: channel, start of the minute of the last bid, and the columns of Q15.
	Q16 Query = "q16"

	// Q17 is a table of each auction's bids on each day: auction, start of the day, four counts of bids as in
	// [Q15], lowest price, highest price, average price, sum of prices.
	Q17 Query = "q17"

	// Q18 is a table of each bidder's last bid for each auction. Within a millisecond, the highest is the last:
	// auction, bidder, price, time.
	Q18 Query = "q18"

	// Q19 is a table of the ten highest bids for each auction. Of equal ones, that of the lower bidder comes
	// first: auction, bidder, price, place from 1 to 10.
	Q19 Query = "q19"

	// Q20 joins the bids for things of category 0 with their auctions: auction, bidder, price, item.
	Q20 Query = "q20"

	// Q21 finds the id of each bid's channel of [Referrer]. Apple, Google, Facebook and Baidu have "0" to "3".
	// Others have it in the parameter channel_id of the URL, or the bid is left out: auction, bidder, price,
	// channel, id.
	Q21 Query = "q21"

	// Q22 splits the URL of each bid's [Referrer]: auction, bidder, price, channel, the first three folders.
	Q22 Query = "q22"
)

// Q13Names is the number of rows in the side input of Q13.
const Q13Names = 10_000

var all = []Query{Q0, Q1, Q2, Q3, Q4, Q5, Q6, Q7, Q8, Q9, Q10, Q11, Q12, Q13, Q14, Q15, Q16, Q17, Q18, Q19, Q20, Q21, Q22, Within}

// AllQueries returns Q0 to Q22, and Within. Each has a pipeline and an oracle.
func AllQueries() []Query { return slices.Clone(all) }
