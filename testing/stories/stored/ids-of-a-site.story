# An id pays once: from two logins at one moment, after a restore that undoes the first payments,
# and on a new machine whose backup lacks an id that the partner's ledger has paid.
back_up site=acme by=acme waiting=no
pay site=acme id=invoice-1 to=visitor by=acme
pay site=acme id=invoice-2 to=visitor by=acme
restore site=acme machine=same partners=awaited
pay_again site=acme id=invoice-2 by=acme
pay_again site=acme id=invoice-1 by=acme
invite site=acme company=bolt
log_in site=acme name=acme-pc1 by=acme used=now
pay_at_once site=acme by=acme and=acme-pc1 id=invoice-3 to=bolt other=invoice-3
pay_again site=acme id=invoice-1 by=acme-pc1
back_up site=acme by=acme waiting=no
pay site=acme id=invoice-4 to=bolt by=acme
restore site=acme machine=new partners=awaited
pay_again site=acme id=invoice-4 by=acme
pay_again site=acme id=invoice-3 by=acme
pay site=acme id=invoice-5 to=bolt by=acme
unlink site=bolt company=acme leaves=yes
