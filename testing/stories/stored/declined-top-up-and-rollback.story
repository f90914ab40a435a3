# A folder goes back to before a decline. The provider's repeat fits the limit, and stays declined.
invite site=acme company=bolt
set_hook site=acme
copy_folder site=acme signal=TERM waiting=no
top_up site=acme id=invoice-1
top_up site=acme id=pay-2
top_up site=acme id=pay-3
decide_top_up site=acme id=pay-3 action=decline by=acme
roll_back site=acme partners=there downtime=0
top_up site=acme id=pay-3
