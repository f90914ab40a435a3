# An agreement uses the described unit, a return pays nothing and opens no old share, and a
# hook at one member ends the default balance at all.
invite site=acme company=bolt
invite site=acme company=cargo
add_device site=acme device=truck kind=private
add_device site=cargo device=freezer kind=private
propose_on_described_sensor site=acme with=bolt device=truck unit=degF field_unit=omitted
propose_on_described_sensor site=acme with=bolt device=truck unit=degF field_unit=given
propose_on_described_sensor site=cargo with=acme device=freezer unit=V field_unit=omitted
invite_without_amount site=bolt
share site=acme device=truck since=ever with=bolt
share site=cargo device=freezer since=ever with=bolt
leave_and_return company=bolt name=same balance=omitted yes=omitted
leave_and_return company=bolt name=other balance=omitted yes=given
leave_and_return company=bolt name=same balance=given yes=given
set_hook site=acme
invite_without_amount site=bolt
pay site=acme id=invoice-1 to=cargo by=acme
unlink site=acme company=cargo yes=omitted
