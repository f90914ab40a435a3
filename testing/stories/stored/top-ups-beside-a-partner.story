# Only the partner's ledger has two credits. One of them waits in the backup, and leaves the list.
invite site=acme company=bolt
set_hook site=acme
top_up site=acme id=pay-4
back_up site=acme by=acme waiting=no
top_up site=acme id=pay-2
decide_top_up site=acme id=pay-4 action=approve by=acme
restore site=acme machine=new partners=awaited
set_hook site=acme
top_up site=acme id=pay-2
top_up site=acme id=pay-3
replay_top_ups site=acme
