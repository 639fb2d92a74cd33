//! The queries of ../generated/tables.go on differential dataflow, with one worker.
//!
//! Usage: differential-tables QUERY CHANGES ROWS CHANGES_PER_TIMESTAMP

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::rc::Rc;

use differential_dataflow::VecCollection;
use differential_dataflow::input::Input;
use differential_dataflow::operators::{CountTotal, ThresholdTotal};
use timely::dataflow::ProbeHandle;

/// Changes that are read before the dataflow runs until its output is complete.
const BATCH: u64 = 1000;

type Pairs<'s> = VecCollection<'s, u64, (u64, u64), isize>;

/// splitmix64
fn mix(x: u64) -> u64 {
    let x = x.wrapping_add(0x9e3779b97f4a7c15);
    let x = (x ^ x >> 30).wrapping_mul(0xbf58476d1ce4e5b9);
    let x = (x ^ x >> 27).wrapping_mul(0x94d049bb133111eb);
    x ^ x >> 31
}

/// Keeps the n largest values of each key. It reduces in three levels, so that a change reads a bucket instead of a group.
fn largest<'s>(rows: Pairs<'s>, n: isize) -> Pairs<'s> {
    let mut rows = rows.map(|(key, v)| ((key, mix(v)), Reverse(v)));
    for buckets in [128, 8, 1] {
        rows = rows.map(move |((key, hash), v)| ((key, hash % buckets), v)).reduce(move |_, sorted, out| {
            let mut left = n;
            for (v, copies) in sorted {
                let taken = left.min(*copies);
                out.push((**v, taken));
                left -= taken;
                if left == 0 {
                    break;
                }
            }
        });
    }
    rows.map(|((key, _), v)| (key, v.0))
}

fn main() {
    let args: Vec<String> = std::env::args().collect();
    let number = |i: usize| args[i].parse::<u64>().expect("a number");
    let (query, changes, rows, per_timestamp) = (args[1].clone(), number(2), number(3), number(4));
    let (customer_count, groups, products) = (rows / 20, (rows / 2000).max(1), rows / 200);
    let (live, checksum, updates) = timely::execute_directly(move |worker| {
        let result = Rc::new(Cell::new((0i64, 0u64, 0u64)));
        let probe = ProbeHandle::new();
        let (mut order_input, mut customer_input) = worker.dataflow::<u64, _, _>(|scope| {
            // An order is (id, customer, product, cents), and a customer is (id, region).
            let (order_input, orders) = scope.new_collection::<(u64, u64, u64, u64), isize>();
            let (customer_input, customers) = scope.new_collection::<(u64, u64), isize>();
            let by_region = || orders.clone().map(|o| (o.1, o.3)).join_map(customers.clone(), |_, cents, region| (*region, *cents));
            let output: Pairs = match query.as_str() {
                "sumcount" => orders
                    .explode(|o| Some((o.1, (o.3 as isize, 1isize))))
                    .count_total()
                    .map(|(key, (sum, n))| (key, mix(sum as u64).wrapping_add(n as u64))),
                "region" => by_region().explode(|(key, cents)| Some((key, cents as isize))).count_total().map(|(key, sum)| (key, sum as u64)),
                "max" => largest(orders.map(move |o| (o.1 % groups, o.3)), 1),
                "top" => largest(by_region(), 10).reduce(|_, sorted, out| {
                    let descending = sorted.iter().rev().flat_map(|(v, copies)| std::iter::repeat_n(**v, *copies as usize));
                    out.push((descending.fold(0u64, |h, v| mix(h.wrapping_add(v))), 1isize));
                }),
                "join" => {
                    let side = |parity| orders.clone().filter(move |o| o.0 % 2 == parity).map(|o| (o.2, o.3));
                    side(0).join_map(side(1), |product, a, b| (*product, a + b)).map(|pair| pair.0).count_total().map(|(key, n)| (key, n as u64))
                }
                "distinct" => orders.map(move |o| (o.1 % groups, o.2)).distinct_total().map(|pair| pair.0).count_total().map(|(key, n)| (key, n as u64)),
                other => panic!("no query {other}"),
            };
            let result = result.clone();
            output
                .inspect(move |((key, value), _, diff)| {
                    let (live, checksum, updates) = result.get();
                    let hash = mix(mix(*key).wrapping_add(*value));
                    result.set((live + *diff as i64, checksum.wrapping_add(hash.wrapping_mul(*diff as u64)), updates + 1));
                })
                .probe_with(&probe);
            (order_input, customer_input)
        });

        // The changelog has no old values, so hash maps supply the rows to retract.
        let (mut orders, mut customers) = (HashMap::new(), HashMap::new());
        for i in 0..changes {
            let a = mix(i);
            let b = mix(a);
            if i < customer_count || a % 100 == 0 {
                let id = if i < customer_count { i } else { (a >> 8) % customer_count };
                if let Some(old) = customers.insert(id, b % groups) {
                    customer_input.remove((id, old));
                }
                customer_input.insert((id, b % groups));
            } else {
                let id = (a >> 8) % (rows * 5 / 4);
                let owner = if (b >> 8) % 10 == 0 { mix(b) } else { mix(!id) };
                let row = (id, owner % customer_count, (owner >> 32) % products, 1 + (b >> 24) % 1_000_000);
                let old = if b % 5 == 0 {
                    orders.remove(&id)
                } else {
                    order_input.insert(row);
                    orders.insert(id, row)
                };
                if let Some(old) = old {
                    order_input.remove(old);
                }
            }
            let next = i + 1;
            if next % per_timestamp == 0 {
                order_input.advance_to(next);
                customer_input.advance_to(next);
            }
            if next % BATCH == 0 {
                order_input.flush();
                customer_input.flush();
                worker.step_while(|| probe.less_than(order_input.time()));
            }
        }
        order_input.close();
        customer_input.close();
        worker.step_while(|| !probe.done());
        result.get()
    });
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    unsafe { libc::getrusage(libc::RUSAGE_SELF, &mut usage) };
    let seconds = |t: libc::timeval| t.tv_sec as f64 + t.tv_usec as f64 / 1e6;
    let cpu = seconds(usage.ru_utime) + seconds(usage.ru_stime);
    // ru_maxrss includes the memory of the parent before exec, which can exceed that of this program.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|l| l.strip_prefix("VmHWM:")?.trim().trim_end_matches(" kB").parse::<i64>().ok());
    let mb = peak.unwrap_or(usage.ru_maxrss) / 1024;
    println!(r#"{{"rows":{live},"checksum":{checksum},"updates":{updates},"cpu":{cpu:.4},"mb":{mb}}}"#);
}
