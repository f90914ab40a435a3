# A payment without an id is made once after a lost output, a timeout and a halt. Hours later, its
# repeat is refused once. An id that a restore has lost does not pay again with another amount.
repeat_unanswered site=acme by=acme loss=output after=seconds again=omitted
repeat_unanswered site=acme by=acme loss=timeout after=seconds again=given
repeat_unanswered site=acme by=acme loss=output after=hours again=omitted
invite site=acme company=bolt
log_in site=acme name=acme-pc1 by=acme used=now
repeat_unanswered site=acme by=acme-pc1 loss=timeout after=seconds again=omitted
stop site=acme signal=TERM
repeat_open site=bolt
start site=acme
back_up site=acme by=acme waiting=no
pay site=acme id=invoice-1 to=bolt by=acme
correct_amount site=acme id=invoice-1 by=acme
restore site=acme machine=new partners=awaited
correct_amount site=acme id=invoice-1 by=acme
