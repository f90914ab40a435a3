# Only the partner's ledger has two declines. One of the top-ups waits in the backup. The other one
# would fit the limit, and is paid only after its approval.
invite site=acme company=bolt
set_hook site=acme
top_up site=acme id=pay-4
back_up site=acme by=acme waiting=no
top_up site=acme id=invoice-1
top_up site=acme id=pay-2
top_up site=acme id=pay-3
decide_top_up site=acme id=pay-3 action=decline by=acme
decide_top_up site=acme id=pay-4 action=decline by=acme
restore site=acme machine=new partners=awaited
set_hook site=acme
replay_top_ups site=acme
top_up site=acme id=pay-3
decide_top_up site=acme id=pay-3 action=approve by=acme
top_up site=acme id=pay-3
