# A lone shop: the limit, repeats and a kill. The restore undoes two credits, and the replay makes
# each of them once more. The id of an invoice is no id of a top-up.
set_hook site=acme
pay site=acme id=invoice-1 to=visitor by=acme
top_up_at_once site=acme id=invoice-1
back_up site=acme by=acme waiting=no
kill_during_top_up site=acme id=pay-2 after=0.03
top_up site=acme id=pay-3
top_up site=acme id=pay-4
decide_top_up site=acme id=pay-3 action=approve by=acme
decide_top_up site=acme id=pay-4 action=decline by=acme
restore site=acme machine=same partners=awaited
replay_top_ups site=acme
set_hook site=acme
top_up site=acme id=pay-2
end_hook site=acme
